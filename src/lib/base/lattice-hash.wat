;; Adds the ChaCha8 key stream (RFC 8439) of one element to the 1,024 lanes of a lattice hash. Each
;; round is applied to all 32 blocks in turn, so that the processor can work on several at once.
;; scripts/generators/lattice-hash-wasm.ts compiles this file to lattice-hash-wasm.ts.
(module
  ;; The bytes from 0 hold the lanes, those from 2048 the element, and those from 4096 the blocks.
  (memory (export "memory") 1 1)

  (func (export "add")
    (call $addInput (i32.const 0))
    (call $rounds)
    (call $addInput (i32.const -1))
    (call $addBlocksToLanes))

  ;; Adds to each block its input: the constants, the element and the block's number. With a mask
  ;; of 0, the input replaces the block.
  (func $addInput (param $mask i32)
    (local $at i32) (local $kept v128) (local $number v128)
    (local.set $kept (i32x4.splat (local.get $mask)))
    (loop $blocks
      (v128.store offset=4096 (local.get $at)
        (i32x4.add (v128.and (local.get $kept) (v128.load offset=4096 (local.get $at)))
          (v128.const i32x4 0x61707865 0x3320646e 0x79622d32 0x6b206574)))
      (v128.store offset=4112 (local.get $at)
        (i32x4.add (v128.and (local.get $kept) (v128.load offset=4112 (local.get $at))) (v128.load (i32.const 2048))))
      (v128.store offset=4128 (local.get $at)
        (i32x4.add (v128.and (local.get $kept) (v128.load offset=4128 (local.get $at))) (v128.load (i32.const 2064))))
      (v128.store offset=4144 (local.get $at)
        (i32x4.add (v128.and (local.get $kept) (v128.load offset=4144 (local.get $at))) (local.get $number)))
      (local.set $number (i32x4.add (local.get $number) (v128.const i32x4 1 0 0 0)))
      (local.set $at (i32.add (local.get $at) (i32.const 64)))
      (br_if $blocks (i32.lt_u (local.get $at) (i32.const 2048)))))

  (func $rounds
    ;; The four rows of one block.
    (local $a v128) (local $b v128) (local $c v128) (local $d v128)
    (local $at i32) (local $round i32)
    (loop $rounds
      (local.set $at (i32.const 0))
      (loop $blocks
        (local.set $a (v128.load offset=4096 (local.get $at)))
        (local.set $b (v128.load offset=4112 (local.get $at)))
        (local.set $c (v128.load offset=4128 (local.get $at)))
        (local.set $d (v128.load offset=4144 (local.get $at)))

        ;; A quarter round on each of the four columns.
        (local.set $a (i32x4.add (local.get $a) (local.get $b)))
        (local.set $d (v128.xor (local.get $d) (local.get $a)))
        (local.set $d (v128.or (i32x4.shl (local.get $d) (i32.const 16)) (i32x4.shr_u (local.get $d) (i32.const 16))))
        (local.set $c (i32x4.add (local.get $c) (local.get $d)))
        (local.set $b (v128.xor (local.get $b) (local.get $c)))
        (local.set $b (v128.or (i32x4.shl (local.get $b) (i32.const 12)) (i32x4.shr_u (local.get $b) (i32.const 20))))
        (local.set $a (i32x4.add (local.get $a) (local.get $b)))
        (local.set $d (v128.xor (local.get $d) (local.get $a)))
        (local.set $d (v128.or (i32x4.shl (local.get $d) (i32.const 8)) (i32x4.shr_u (local.get $d) (i32.const 24))))
        (local.set $c (i32x4.add (local.get $c) (local.get $d)))
        (local.set $b (v128.xor (local.get $b) (local.get $c)))
        (local.set $b (v128.or (i32x4.shl (local.get $b) (i32.const 7)) (i32x4.shr_u (local.get $b) (i32.const 25))))

        ;; Rotating the rows turns the diagonals into columns, and the next round turns them back.
        (local.set $c (i8x16.shuffle 8 9 10 11 12 13 14 15 0 1 2 3 4 5 6 7 (local.get $c) (local.get $c)))
        (if (i32.and (local.get $round) (i32.const 1))
          (then
            (local.set $b (i8x16.shuffle 12 13 14 15 0 1 2 3 4 5 6 7 8 9 10 11 (local.get $b) (local.get $b)))
            (local.set $d (i8x16.shuffle 4 5 6 7 8 9 10 11 12 13 14 15 0 1 2 3 (local.get $d) (local.get $d))))
          (else
            (local.set $b (i8x16.shuffle 4 5 6 7 8 9 10 11 12 13 14 15 0 1 2 3 (local.get $b) (local.get $b)))
            (local.set $d (i8x16.shuffle 12 13 14 15 0 1 2 3 4 5 6 7 8 9 10 11 (local.get $d) (local.get $d)))))

        (v128.store offset=4096 (local.get $at) (local.get $a))
        (v128.store offset=4112 (local.get $at) (local.get $b))
        (v128.store offset=4128 (local.get $at) (local.get $c))
        (v128.store offset=4144 (local.get $at) (local.get $d))
        (local.set $at (i32.add (local.get $at) (i32.const 64)))
        (br_if $blocks (i32.lt_u (local.get $at) (i32.const 2048))))
      (local.set $round (i32.add (local.get $round) (i32.const 1)))
      (br_if $rounds (i32.lt_u (local.get $round) (i32.const 8)))))

  ;; Reads the blocks as numbers of 16 bits, and adds each to its lane.
  (func $addBlocksToLanes
    (local $at i32)
    (loop $lanes
      (v128.store (local.get $at) (i16x8.add (v128.load (local.get $at)) (v128.load offset=4096 (local.get $at))))
      (local.set $at (i32.add (local.get $at) (i32.const 16)))
      (br_if $lanes (i32.lt_u (local.get $at) (i32.const 2048))))))
