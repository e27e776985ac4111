/**
 * CRC32C (Castagnoli), the checksum in LevelDB's files. The zlib module of Node.js offers only the
 * plain CRC32.
 */

const POLYNOMIAL = 0x82f63b78

/** Eight tables of 256 entries each, with which eight bytes are processed per step. */
const TABLES = new Int32Array(8 * 256)
const entry = (table: number, byte: number): number => TABLES[256 * table + (byte & 255)] as number
for (let i = 0; i < TABLES.length; i++) {
  let crc = i < 256 ? i : (TABLES[i - 256] as number)
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? POLYNOMIAL : 0)
  TABLES[i] = crc
}

/** The CRC32C of these bytes, as an unsigned number. */
export function crc32c(bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const { length } = bytes
  let crc = -1
  let at = 0
  for (; at + 8 <= length; at += 8) {
    const low = crc ^ view.getInt32(at, true)
    const high = view.getInt32(at + 4, true)
    crc =
      entry(7, low) ^
      entry(6, low >>> 8) ^
      entry(5, low >>> 16) ^
      entry(4, low >>> 24) ^
      entry(3, high) ^
      entry(2, high >>> 8) ^
      entry(1, high >>> 16) ^
      entry(0, high >>> 24)
  }
  for (; at < length; at++) crc = entry(0, crc ^ view.getUint8(at)) ^ (crc >>> 8)
  return ~crc >>> 0
}
