#!/usr/bin/env python3
"""
A whole-state machine (docs/reference/outside-the-sandbox.md): counters that never go below zero.

Every signer runs this program as a subprocess and applies transactions that share a key in the
same order. The code must therefore be deterministic: no clock, random numbers, files or network,
and nothing that depends on the iteration order of a set.

The class is the state machine, and main() implements the protocol with the signer. The protocol
uses stdout, so print diagnostics to stderr, which goes to the signer's log.
"""

import hashlib
import json
import sys

MAX_VALUE = 2**53 - 1


class Counters:
    def __init__(self):
        self.counters = {}

    def check(self, transaction):
        """Returns the reason why a transaction is invalid, or None. Must not depend on the state."""
        try:
            read_operation(transaction)
        except ValueError as error:
            return str(error)
        return None

    def apply(self, transaction, position):
        """Executes an ordered transaction. A transaction that fails must not change the state."""
        operation = read_operation(transaction)
        counter = operation["counter"]
        value = self.counters.get(counter, 0) + operation["amount"]
        if not 0 <= value <= MAX_VALUE:
            return {"ok": False, "reason": f"counter {counter} would be {value}"}
        self.counters[counter] = value
        return {"ok": True, "result": {"counter": counter, "value": value}}

    def query(self, path):
        """Returns the value at a path, or None. You define the paths; here they are the keys."""
        return self.counters.get(path.removeprefix("counter:")) if path.startswith("counter:") else None

    def digest(self):
        """Returns 32 bytes that identify the state. Called after every transaction."""
        return hashlib.sha256(self.snapshot()).digest()

    def snapshot(self):
        """Serializes the whole state. Entries are sorted, so insertion order does not matter."""
        return json.dumps(self.counters, sort_keys=True, ensure_ascii=True).encode()

    def restore(self, snapshot):
        """Replaces the whole state. Raises, and changes nothing, if the snapshot is invalid."""
        counters = json.loads(snapshot)
        if not isinstance(counters, dict) or not all(is_safe_integer(value) for value in counters.values()):
            raise ValueError("not a snapshot of counters")
        self.counters = counters


def read_operation(transaction):
    """Parses a payload such as {"op": "add", "counter": "apples", "amount": 3}.

    The counter's key must be one of the transaction's dependency keys.
    """
    try:
        operation = json.loads(bytes.fromhex(transaction["payload"]).decode())
    except (ValueError, RecursionError):
        raise ValueError("the payload is not JSON") from None
    if not isinstance(operation, dict) or set(operation) != {"op", "counter", "amount"} or operation["op"] != "add":
        raise ValueError('the payload is not {"op": "add", "counter": …, "amount": …}')
    counter, amount = operation["counter"], operation["amount"]
    if not isinstance(counter, str) or not counter.isascii() or not counter.isalnum():
        raise ValueError("“counter” must be a name of ASCII letters and digits")
    if not is_safe_integer(amount):
        raise ValueError("“amount” must be an integer")
    if f"counter:{counter}" not in transaction["deps"]:
        raise ValueError(f"the transaction changes counter:{counter}, which is not among its keys")
    return operation


def is_safe_integer(value):
    return isinstance(value, int) and not isinstance(value, bool) and abs(value) <= MAX_VALUE


def main():
    """Reads one call per line and writes one response per line, until the signer closes stdin."""
    machine = Counters()
    calls = {
        "check": lambda call: machine.check(call["transaction"]),
        "apply": lambda call: machine.apply(call["transaction"], call["position"]),
        "query": lambda call: machine.query(call["path"]),
        "digest": lambda call: machine.digest().hex(),
        "snapshot": lambda call: machine.snapshot().hex(),
        "restore": lambda call: machine.restore(bytes.fromhex(call["snapshot"])),
        # At an upgrade to this file, None means that the snapshot needs no conversion.
        "migrate": lambda call: None,
    }
    for line in sys.stdin:
        call = json.loads(line)
        try:
            # Serialize inside the try, so that a value that is not JSON is reported as an error.
            response = json.dumps({"id": call["id"], "value": calls[call["call"]](call)}, allow_nan=False)
        except Exception as error:
            # The signer counts and logs the error. apply must undo partial changes before it raises.
            response = json.dumps({"id": call["id"], "error": f"{type(error).__name__}: {error}"})
        sys.stdout.write(response + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()
