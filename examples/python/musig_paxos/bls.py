"""BLS12-381 signatures in plain Python: public keys in G1, signatures in G2, written for
study. The code is not constant-time, so it only verifies and never signs."""
from functools import lru_cache, reduce
from hashlib import sha256

P = 0x1A0111EA397FE69A4B1BA7B6434BACD764774B84F38512BF6730D2A0F6B0F6241EABFFFEB153FFFFB9FEFFFFFFFFAAAB
R = 0x73EDA753299D7D483339D80809A1D80553BDA402FFFE5BFEFFFFFFFF00000001
X = 0xD201000000010000  # absolute value of the curve parameter
G1 = ((0x17F1D3A73197D7942695638C4FA9AC0FC3688C4F9774B905A14E3A3F171BAC586C55E83FF97A1AEFFB3AF00ADB22C6BB, 0),
      (0x08B3F481E3AAA0F1A09E30ED741D8AE4FCF5E095D5D00AF600DB18CB2C04B3EDD03CC744A2888AE40CAA232946C5E7E1, 0))
COFACTOR = 0xBC69F08F2EE75B3584C6A0EA91B352888E2A8E9145AD7689986FF031508FFE1329C2F178731DB956D82BF015D1212B02EC0EC69D7477C1AE954CBC06689F6A359894C0ADEBBF6B4E8020005AAA95551
SUITE = b'BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_'


# A field element a + b·u with u² = −1 is a pair (a, b). G1 coordinates have b = 0, so one set of
# curve formulas serves both groups.
def add(x, y): return ((x[0] + y[0]) % P, (x[1] + y[1]) % P)
def sub(x, y): return ((x[0] - y[0]) % P, (x[1] - y[1]) % P)
def mul(x, y): return ((x[0] * y[0] - x[1] * y[1]) % P, (x[0] * y[1] + x[1] * y[0]) % P)
def inv(x):
    norm = pow(x[0] * x[0] + x[1] * x[1], -1, P)
    return (x[0] * norm % P, -x[1] * norm % P)


def root(x):
    """A square root, or None."""
    norm = pow(x[0] * x[0] + x[1] * x[1], (P + 1) // 4, P)
    for sign in (norm, -norm):
        a = pow((x[0] + sign) * pow(2, -1, P), (P + 1) // 4, P)
        found = (a, x[1] * pow(2 * a, -1, P) % P) if a else (0, pow(-x[0], (P + 1) // 4, P))
        if mul(found, found) == (x[0] % P, x[1] % P): return found
    return None


def plus(p, q):
    """The sum of two points; None is infinity."""
    if p is None or q is None: return p or q
    if p[0] == q[0] and p != q: return None
    if p == q: slope = mul(mul((3, 0), mul(p[0], p[0])), inv(add(p[1], p[1])))
    else: slope = mul(sub(q[1], p[1]), inv(sub(q[0], p[0])))
    x = sub(sub(mul(slope, slope), p[0]), q[0])
    return (x, sub(mul(slope, sub(p[0], x)), p[1]))


def times(p, k):
    result = None
    for bit in bin(k)[2:]:
        result = plus(result, result)
        if bit == '1': result = plus(result, p)
    return result


@lru_cache(maxsize=4096)
def point(data, coefficient):
    """Decompresses a point. Raises ValueError unless it is canonical and in the group."""
    flags, parts = data[0] >> 5, [bytes([data[0] & 31]) + data[1:48], data[48:]]
    x = tuple(int.from_bytes(part, 'big') for part in (reversed(parts) if parts[1] else parts))
    y = root(add(mul(x, mul(x, x)), coefficient))
    if not flags & 4 or flags & 2 or max(x) >= P or y is None or (not parts[1] and y[1]): raise ValueError('no point of the curve')
    if ((y[1] or y[0]) > P // 2) != bool(flags & 1): y = sub((0, 0), y)
    if times((x, y), R) is not None: raise ValueError('a point outside the group')
    return (x, y)


def hash_to_curve(message):
    """Hashes a message to a point of G2 (RFC 9380, BLS12381G2_XMD:SHA-256_SSWU_RO_)."""
    tag = SUITE + bytes([len(SUITE)])
    start = sha256(bytes(64) + message + b'\x01\x00\x00' + tag).digest()
    blocks = [sha256(start + b'\x01' + tag).digest()]
    for i in range(2, 9): blocks.append(sha256(bytes(a ^ b for a, b in zip(start, blocks[-1])) + bytes([i]) + tag).digest())
    stream = b''.join(blocks)
    numbers = [int.from_bytes(stream[i:i + 64], 'big') % P for i in range(0, 256, 64)]
    return times(plus(mapped((numbers[0], numbers[1])), mapped((numbers[2], numbers[3]))), COFACTOR)


def mapped(u):
    a, b, z = (0, 240), (1012, 1012), (-2 % P, -1 % P)
    curve = lambda x: add(mul(add(mul(x, x), a), x), b)
    zu = mul(z, mul(u, u))
    t = add(mul(zu, zu), zu)
    x = mul(b, inv(mul(z, a))) if t == (0, 0) else mul(mul(sub((0, 0), b), inv(a)), add((1, 0), inv(t)))
    y = root(curve(x))
    if y is None:
        x = mul(zu, x)
        y = root(curve(x))
    parity = lambda v: (v[0] or v[1]) % 2 if v[0] == 0 else v[0] % 2
    if parity(u) != parity(y): y = sub((0, 0), y)
    # Apply the isogeny from the SSWU curve to the G2 curve. Coefficients are written as fractions.
    q = lambda n, d: n * pow(d, -1, P) % P
    powers = [(1, 0), x, mul(x, x), mul(x, mul(x, x))]
    poly = lambda terms: reduce(add, map(mul, terms, powers))
    x_num = poly([(q(304, 9), q(304, 9)), (0, q(-8, 3)), (q(4, 3), q(-4, 3)), (q(1, 9), 0)])
    x_den = poly([(0, -72), (12, -12), (1, 0)])
    y_num = poly([(q(752, 27), q(752, 27)), (0, q(88, 9)), (q(-2, 3), q(2, 3)), (q(-1, 27), 0)])
    y_den = poly([(-432, -432), (0, -216), (18, -18), (1, 0)])
    return (mul(x_num, inv(x_den)), mul(y, mul(y_num, inv(y_den))))


def times12(f, g):
    """Multiplies two elements of Fp12, each given as six pairs, with w⁶ = 1 + u."""
    real, imaginary = [0] * 11, [0] * 11
    for i, (a, b) in enumerate(f):
        if a or b:
            for j, (c, d) in enumerate(g):
                real[i + j] += a * c - b * d
                imaginary[i + j] += a * d + b * c
    for i in range(5):
        real[i], imaginary[i] = real[i] + real[i + 6] - imaginary[i + 6], imaginary[i] + real[i + 6] + imaginary[i + 6]
    return [(real[i] % P, imaginary[i] % P) for i in range(6)]


def pairing(p, q):
    """The Miller loop for points of G1 and G2. The caller does the final exponentiation."""
    f, t = [(1, 0)] + [(0, 0)] * 5, q
    def line(other):
        nonlocal t
        if t == other: slope = mul(mul((3, 0), mul(t[0], t[0])), inv(add(t[1], t[1])))
        else: slope = mul(sub(other[1], t[1]), inv(sub(other[0], t[0])))
        through = [sub(mul(slope, t[0]), t[1]), (0, 0), mul(sub((0, 0), slope), p[0]), p[1], (0, 0), (0, 0)]
        t = plus(t, other)
        return through
    for bit in bin(X)[3:]:
        f = times12(times12(f, f), line(t))
        if bit == '1': f = times12(f, line(q))
    return f


def power(x, k):
    result = (1, 0)
    for bit in bin(k)[2:]:
        result = mul(result, result)
        if bit == '1': result = mul(result, x)
    return result


W_TO_P = power((1, 1), (P - 1) // 6)  # w to the power of P − 1


def frobenius(f):
    """Raises an element of Fp12 to the power of P."""
    return [mul((a, -b), power(W_TO_P, i)) for i, (a, b) in enumerate(f)]


def conjugate(f):
    """Raises an element of Fp12 to the power of P⁶, which inverts it up to a factor in Fp6."""
    return [sub((0, 0), pair) if i % 2 else pair for i, pair in enumerate(f)]


def to_parameter(f):
    """Raises an element of Fp12 to the power of x = −X, up to a factor in Fp6."""
    result = f
    for bit in bin(X)[3:]:
        result = times12(result, result)
        if bit == '1': result = times12(result, f)
    return conjugate(result)


def is_neutral(f):
    """Whether f to the power of (P¹² − 1) / R is 1.

    Three times that exponent is (P⁶ − 1)(P² + 1)((x − 1)²(x + P)(x² + P² − 1) + 3). The first
    factor maps exactly the elements of Fp6 to 1, so it becomes a test for zero odd coefficients."""
    f = times12(frobenius(frobenius(f)), f)
    g = f
    for _ in range(2): g = times12(to_parameter(g), conjugate(g))
    g = times12(to_parameter(g), frobenius(g))
    g = reduce(times12, [to_parameter(to_parameter(g)), frobenius(frobenius(g)), conjugate(g), f, f, f])
    return g[1::2] == [(0, 0)] * 3 and g[0::2] != [(0, 0)] * 3


def verify(parts: 'list[tuple[bytes, list[bytes]]]', signed: bytes) -> bool:
    """Verifies an aggregate signature. `parts` is [(message, [public key, …]), …]."""
    product = pairing((G1[0], sub((0, 0), G1[1])), point(signed, (4, 4)))
    for message, keys in parts:
        total = reduce(plus, (point(key, (4, 0)) for key in keys))
        if total is None: return False
        product = times12(product, pairing(total, hash_to_curve(message)))
    return is_neutral(product)
