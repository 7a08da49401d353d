#include "storage/store/table_files.h"

#include <string>
#include <vector>

#include "storage/fs/sim_file_system.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::storage {
namespace {

TEST_CASE("many tables are read with few descriptors") {
  SimFileSystem fs;
  TableFiles tables(&fs, 3);
  std::vector<std::unique_ptr<RandomAccessFile>> files;
  for (int i = 0; i < 10; ++i) {
    const std::string path = "/" + std::to_string(i);
    fs.SetContents(path, "table " + std::to_string(i));
    files.push_back(tables.Open(path).value());
    CHECK(tables.open() <= 3);
  }
  for (int round = 0; round < 3; ++round) {
    for (size_t i = 0; i < files.size(); ++i) {
      char byte = 0;
      CHECK(files[i]->Read(6, 1, &byte).value() == 1);
      CHECK(byte == static_cast<char>('0' + i));
      CHECK(tables.open() == 3);
    }
  }
  files.resize(9);  // an open one
  CHECK(tables.open() == 2);
  files.clear();
  CHECK(tables.open() == 0);
  CHECK(tables.Open("/none").status().code() == Code::kNotFound);
}

}  // namespace
}  // namespace holdfast::storage
