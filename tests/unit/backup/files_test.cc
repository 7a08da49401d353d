#include "backup/files.h"

#include <algorithm>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "storage/fs/sim_file_system.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::backup {
namespace {

Manifest Example() {
  Manifest manifest;
  manifest.writer = "1.2.3";
  manifest.moment_ms = 1'797'810'545'654;
  manifest.node_id = 0xd124d66d222d9993;
  manifest.cluster_id = 7;
  manifest.nodes = {3, 0xd124d66d222d9993};
  manifest.groups.resize(3);
  manifest.groups[0] = {{12, 3}, 999, data::DatabaseMap::Initial(), 2, 3, 1};
  manifest.groups[0].databases.physical[4] = 17;
  manifest.groups[0].databases.next = 18;
  manifest.groups[2] = {{1, 1}, 0, data::DatabaseMap::Initial(), 1, 1, 0};
  return manifest;
}

std::string Sealed(uint32_t group, uint32_t number, std::string_view content) {
  std::string block(kBlockHead, '\0');
  block.append(content);
  SealBlock(group, number, &block);
  return block;
}

std::string Records(const std::vector<std::string>& keys) {
  std::string records;
  for (const std::string& key : keys) {
    AppendLengthPrefixed(&records, key);
    AppendLengthPrefixed(&records, "value of " + key);
  }
  return records;
}

// What a server sends for Example().
std::vector<std::string> Blocks() {
  return {Sealed(0, 0, Records({"e1", "e2"})), Sealed(0, 1, Records({"m1"})),
          Sealed(2, 0, Records({"s"})), Sealed(kManifestGroup, 0, EncodeManifest(Example()))};
}

Status WriteAll(storage::FileSystem* fs, const std::vector<std::string>& blocks) {
  Result<std::unique_ptr<Writer>> writer = Writer::Begin(fs, "/backups/monday", 0);
  RETURN_IF_ERROR(writer.status());
  for (const std::string& block : blocks) RETURN_IF_ERROR(writer.value()->Take(block));
  return writer.value()->complete() ? writer.value()->Finish() : Status::IoError("incomplete");
}

// All records, if the whole backup can be read.
Result<std::string> ReadAll(storage::FileSystem* fs) {
  const Result<Reader> reader = Reader::Open(fs, "/backups/monday");
  RETURN_IF_ERROR(reader.status());
  std::string all;
  for (uint32_t group = 0; group < reader.value().manifest().groups.size(); ++group) {
    RETURN_IF_ERROR(reader.value().ForEachBlock(group, [&all](std::string_view records) {
      all.append(records);
      return Status::Ok();
    }));
  }
  return all;
}

void MakeParent(storage::SimFileSystem* fs) {
  REQUIRE(fs->CreateDirectory("/backups").ok());
  REQUIRE(fs->SyncDirectory("/").ok());
}

TEST_CASE("a manifest is read as it was written, and not otherwise") {
  Manifest manifest = Example();
  for (const bool goes_on : {false, true}) {
    if (goes_on) manifest.base = Manifest::Base{0xabc, "/backups/last week"};
    const std::string text = EncodeManifest(manifest);
    const Result<Manifest> read = DecodeManifest(text);
    REQUIRE(read.status().message() == "");
    CHECK(read.value() == manifest);
    CHECK(read.value().id() == manifest.id());
    CHECK(manifest.keys() == 1);
    for (size_t i = 0; i < text.size(); ++i) {
      std::string damaged = text;
      damaged[i] = static_cast<char>(damaged[i] ^ 1);
      CHECK_FALSE(DecodeManifest(damaged).ok());
      CHECK_FALSE(DecodeManifest(std::string_view(text).substr(0, i)).ok());
    }
  }
  std::string newer = EncodeManifest(manifest);
  newer.replace(newer.find(" 1\n"), 3, " 3\n");
  CHECK(DecodeManifest(newer).status().code() == Code::kUnsupported);
}

TEST_CASE("a backup is whole or isn't there, wherever the machine dies") {
  const std::vector<std::string> blocks = Blocks();
  const std::string expected = Records({"e1", "e2", "m1", "s"});
  for (uint64_t nth = 1;; ++nth) {
    storage::SimFileSystem fs;
    MakeParent(&fs);
    fs.FailNth(nth, storage::Fault::kIoError);
    const Status written = WriteAll(&fs, blocks);
    if (!fs.fault_happened()) {
      CHECK(written.message() == "");
      break;
    }
    fs.ClearFaults();
    fs.CrashLosingAll();
    const Result<std::string> read = ReadAll(&fs);
    if (read.ok()) {
      CHECK(read.value() == expected);
    } else {
      CHECK(read.status().code() == Code::kNotFound);
      REQUIRE(WriteAll(&fs, blocks).message() == "");
    }
    CHECK(ReadAll(&fs).value() == expected);
  }
}

TEST_CASE("a backup removes what others have left that never were finished") {
  storage::SimFileSystem fs;
  MakeParent(&fs);
  const auto make = [&fs](const std::string& directory, const std::vector<std::string>& names) {
    REQUIRE(fs.CreateDirectory(directory).ok());
    for (const std::string& name : names) {
      REQUIRE(storage::WriteFileAtomically(&fs, directory + "/" + name, "x").ok());
    }
  };
  make("/backups/killed.unfinished", {"lock", "partition-0000"});
  make("/backups/busy.unfinished", {"lock", "partition-0000"});
  make("/backups/begun.unfinished", {"lock"});
  make("/backups/mine.unfinished", {"lock", "letters"});
  make("/backups/done", {"manifest", "meta"});
  const auto busy = fs.Lock("/backups/busy.unfinished/lock");
  REQUIRE(busy.ok());
  REQUIRE(WriteAll(&fs, Blocks()).message() == "");
  std::vector<std::string> left = fs.List("/backups").value();
  std::sort(left.begin(), left.end());
  CHECK(left == std::vector<std::string>{"begun.unfinished", "busy.unfinished", "done",
                                         "mine.unfinished", "monday"});
}

TEST_CASE("a flipped bit is found, and the file is named") {
  storage::SimFileSystem fs;
  MakeParent(&fs);
  REQUIRE(WriteAll(&fs, Blocks()).message() == "");
  for (const std::string name : {"/manifest", "/partition-0000", "/meta"}) {
    const std::string path = "/backups/monday" + name;
    for (uint64_t i = 0; i < fs.Contents(path).size(); ++i) {
      fs.FlipBit(path, i, static_cast<int>(i % 8));
      const Result<std::string> read = ReadAll(&fs);
      REQUIRE_FALSE(read.ok());
      CHECK(read.status().message().find(path) != std::string::npos);
      fs.FlipBit(path, i, static_cast<int>(i % 8));
    }
  }
  CHECK(ReadAll(&fs).ok());
}

TEST_CASE("blocks that are missing, twice there or out of order are refused") {
  const std::vector<std::string> blocks = Blocks();
  for (const std::vector<size_t>& order :
       std::vector<std::vector<size_t>>{{0, 2, 3}, {1, 0, 2, 3}, {0, 0, 1, 2, 3}, {0, 1, 3}, {3}}) {
    storage::SimFileSystem fs;
    MakeParent(&fs);
    std::vector<std::string> some;
    for (const size_t i : order) some.push_back(blocks[i]);
    CHECK(WriteAll(&fs, some).code() == Code::kCorruption);
    CHECK(fs.List("/backups").value().empty());
  }
}

}  // namespace
}  // namespace holdfast::backup
