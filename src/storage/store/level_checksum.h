// LevelDB's CRC-32C, by the processor's instruction. Debian builds LevelDB without the library that
// has it, and each byte of a store is summed for its log, for its table and in each compaction.
//
// The linker sends LevelDB's calls of leveldb::crc32c::Extend here (--wrap, see the Makefile).
#pragma once

#include <cstddef>
#include <cstdint>

namespace holdfast::storage {

// The sum of some bytes, whose own is `crc`, with these behind them. Any thread.
uint32_t ExtendCrc(uint32_t crc, const char* bytes,
                   size_t size) __asm__("__wrap__ZN7leveldb6crc32c6ExtendEjPKcm");
// The same by LevelDB's own function, for other processors.
uint32_t ExtendCrcByTables(uint32_t crc, const char* bytes,
                           size_t size) __asm__("__real__ZN7leveldb6crc32c6ExtendEjPKcm");

}  // namespace holdfast::storage
