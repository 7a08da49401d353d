#include "storage/fs/disk_room.h"

#include <string>
#include <thread>

#include "storage/fs/sim_file_system.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::storage {
namespace {

constexpr uint64_t kKiB = 1024;

Status Put(FileSystem* fs, const std::string& path, size_t bytes) {
  auto file = fs->OpenForWriting(path, FileSystem::OpenMode::kTruncate);
  if (!file.ok()) return file.status();
  return file.value()->Append(std::string(bytes, 'x'));
}

TEST_CASE("P43 the ballast makes room for a start on a full disk, and comes back") {
  SimFileSystem fs;
  ManualClock clock(0);
  fs.SetCapacity(1000 * kKiB);
  {
    DiskRoom room(&fs, "/", 800 * kKiB, &clock);
    room.KeepBallast();
    CHECK(room.ballast_bytes() == 800 * kKiB);
    CHECK(room.files()->FreeBytes("/").value() == 1000 * kKiB);
  }
  REQUIRE(Put(&fs, "/others", 200 * kKiB).ok());
  DiskRoom room(&fs, "/", 800 * kKiB, &clock);
  CHECK(room.ballast_bytes() == 800 * kKiB);
  CHECK(Put(room.files(), "/identity", 150 * kKiB).ok());
  CHECK(room.ballast_bytes() == 600 * kKiB);  // two pieces of an eighth
  room.KeepBallast();
  CHECK(room.ballast_bytes() == 600 * kKiB);  // its room was needed just now
  REQUIRE(fs.Remove("/others").ok());
  REQUIRE(fs.Remove("/identity").ok());
  clock.AdvanceMs(60'000);
  room.KeepBallast();
  CHECK(room.ballast_bytes() == 800 * kKiB);
}

TEST_CASE("P43 the thread that starts gets an error, others wait for room") {
  SimFileSystem fs;
  fs.SetCapacity(100 * kKiB);
  REQUIRE(Put(&fs, "/others", 90 * kKiB).ok());
  DiskRoom room(&fs, "/", 0);
  CHECK(Put(room.files(), "/a", 50 * kKiB).code() == Code::kNoSpace);
  Status written = Status::IoError("nothing yet");
  std::thread writer([&] { written = Put(room.files(), "/b", 50 * kKiB); });
  while (room.waiting() == 0) std::this_thread::yield();
  REQUIRE(fs.Remove("/others").ok());
  writer.join();
  CHECK(written.ok());
  CHECK(fs.Contents("/b") == std::string(50 * kKiB, 'x'));

  std::thread hopeless([&] { written = Put(room.files(), "/c", 200 * kKiB); });
  while (room.waiting() == 0) std::this_thread::yield();
  room.GiveUp();
  hopeless.join();
  CHECK(written.code() == Code::kNoSpace);
}

}  // namespace
}  // namespace holdfast::storage
