// Verifies the checksums of one of LevelDB's tables. LevelDB's own reader would also unpack each
// block and parse each record, and it passes over a damaged filter. The format is that of its
// doc/table_format.md.
#pragma once

#include <cstdint>

#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::storage {

// Corruption names the offset. Blocks on the disk.
Status CheckTable(const RandomAccessFile& file, uint64_t size);

}  // namespace holdfast::storage
