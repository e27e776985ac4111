/** Returns the SHA-256 of bytes, or of a string in UTF-8. The sandbox provides this function. */
declare function sha256(data: Uint8Array | string): Uint8Array
