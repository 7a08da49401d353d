#include "storage/fs/file_system.h"

#include <algorithm>
#include <functional>
#include <string>
#include <vector>

#include "base/rng.h"
#include "storage/fs/overlay_file_system.h"
#include "storage/fs/sim_file_system.h"
#include "test_files.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::storage {
namespace {

using Mode = FileSystem::OpenMode;

std::unique_ptr<WritableFile> MustOpen(FileSystem* fs, const std::string& path,
                                       Mode mode = Mode::kTruncate) {
  auto file = fs->OpenForWriting(path, mode);
  REQUIRE(file.status().message() == "");
  return std::move(file).value();
}

void Write(FileSystem* fs, const std::string& path, std::string_view bytes, bool sync) {
  auto file = MustOpen(fs, path);
  REQUIRE(file->Append(bytes).ok());
  if (sync) REQUIRE(file->Sync().ok());
}

std::string Read(FileSystem* fs, const std::string& path) {
  auto bytes = ReadFile(fs, path);
  return bytes.ok() ? bytes.value() : "(" + bytes.status().message() + ")";
}

// What all implementations must do alike.
void ForAll(const std::function<void(FileSystem* fs, const std::string& directory)>& test) {
  SUBCASE("POSIX") {
    const ScratchDirectory scratch;
    test(PosixFileSystem(), scratch.path());
  }
  SUBCASE("simulated") {
    SimFileSystem fs;
    REQUIRE(fs.CreateDirectory("/d").ok());
    test(&fs, "/d");
  }
  SUBCASE("overlaid") {
    SimFileSystem base;
    REQUIRE(base.CreateDirectory("/d").ok());
    const uint64_t changes = base.changing_calls();
    OverlayFileSystem fs(&base);
    test(&fs, "/d");
    CHECK(base.changing_calls() == changes);
  }
}

TEST_CASE("files are written at offsets, appended to, truncated and read in ranges") {
  ForAll([](FileSystem* fs, const std::string& d) {
    const std::string path = d + "/f";
    {
      auto file = MustOpen(fs, path);
      const std::vector<std::string_view> parts = {"ab", "", "cd", "e"};
      REQUIRE(file->WriteAt(0, parts).ok());
      const std::string_view far = "X";
      REQUIRE(file->WriteAt(8, {&far, 1}).ok());
      REQUIRE(file->WriteAt(1, {&far, 1}).ok());
      REQUIRE(file->Sync().ok());
      REQUIRE(file->Close().ok());
    }
    CHECK(Read(fs, path) == std::string("aXcde\0\0\0X", 9));
    {
      auto file = MustOpen(fs, path, Mode::kKeep);
      REQUIRE(file->Append("YZ").ok());
      REQUIRE(file->Append("!").ok());
    }
    CHECK(fs->FileSize(path).value() == 12);
    CHECK(ReadFileRange(fs, path, 8, 3).value() == "XYZ");
    CHECK(ReadFileRange(fs, path, 10, 100).value() == "Z!");
    CHECK(ReadFileRange(fs, path, 100, 1).value() == "");
    CHECK(ReadFile(fs, path, 11).status().code() == Code::kNoSpace);
    REQUIRE(fs->Truncate(path, 3).ok());
    CHECK(Read(fs, path) == "aXc");
    REQUIRE(fs->Truncate(path, 5).ok());
    CHECK(Read(fs, path) == std::string("aXc\0\0", 5));
    CHECK(MustOpen(fs, path) != nullptr);
    CHECK(Read(fs, path) == "");
  });
}

TEST_CASE("direct writes begin anywhere, and leave what is around them") {
  ForAll([](FileSystem* fs, const std::string& d) {
    constexpr uint64_t kBlock = FileSystem::kBlockBytes;
    const std::string path = d + "/f";
    Rng rng(1);
    std::string model = "there before";
    Write(fs, path, model, /*sync=*/true);
    auto file = MustOpen(fs, path, Mode::kDirect);
    uint64_t offset = model.size();
    for (int step = 0; step < 150; ++step) {
      CAPTURE(step);
      if (rng.Chance(1, 20)) file = MustOpen(fs, path, Mode::kDirect);
      if (rng.Chance(1, 10)) {
        model.resize(std::min<uint64_t>(model.size(), offset));
        REQUIRE(fs->Truncate(path, model.size()).ok());
      }
      if (rng.Chance(1, 5)) offset = rng.Below(std::min(model.size(), 20 * kBlock) + 2 * kBlock);
      const uint64_t blocks = step % 50 == 25 ? 1100 : rng.Below(3);
      std::string bytes(blocks * kBlock + kBlock - offset % kBlock, '\0');
      for (size_t i = 0; i < bytes.size(); i += 7) bytes[i] = static_cast<char>(rng.Next());
      const std::string_view all = bytes;
      const size_t cut = rng.Below(all.size());
      REQUIRE(file->WriteAt(offset, {{all.substr(0, cut), {}, all.substr(cut)}}).ok());
      model.resize(std::max<uint64_t>(model.size(), offset + all.size()));
      model.replace(offset, all.size(), all);
      if (step % 5 == 0) REQUIRE((Read(fs, path) == model));
      offset += rng.Below(all.size() + 1);
    }
    REQUIRE(file->Sync().ok());
    CHECK((Read(fs, path) == model));
  });
}

TEST_CASE("more parts than one system call takes are all written") {
  ForAll([](FileSystem* fs, const std::string& d) {
    std::vector<std::string> parts;
    std::string expected;
    for (int i = 0; i < 1000; ++i) {
      parts.push_back(std::string(static_cast<size_t>(i % 7), static_cast<char>('a' + i % 26)));
      expected += parts.back();
    }
    const std::vector<std::string_view> views(parts.begin(), parts.end());
    REQUIRE(MustOpen(fs, d + "/f")->WriteAt(0, views).ok());
    CHECK(Read(fs, d + "/f") == expected);
  });
}

TEST_CASE("names: listing, renaming, removing, missing ones") {
  ForAll([](FileSystem* fs, const std::string& d) {
    CHECK(fs->List(d + "/none").status().code() == Code::kNotFound);
    CHECK(fs->OpenForReading(d + "/none").status().code() == Code::kNotFound);
    CHECK(fs->OpenForWriting(d + "/none/f", Mode::kTruncate).status().code() == Code::kNotFound);
    CHECK(fs->FileSize(d + "/none").status().code() == Code::kNotFound);
    CHECK(fs->Remove(d + "/none").code() == Code::kNotFound);
    CHECK(fs->Rename(d + "/none", d + "/x").code() == Code::kNotFound);
    CHECK(fs->Truncate(d + "/none", 0).code() == Code::kNotFound);
    CHECK(fs->SyncDirectory(d + "/none").code() == Code::kNotFound);
    CHECK_FALSE(fs->Exists(d + "/none").value());

    Write(fs, d + "/b", "b", false);
    Write(fs, d + "/a", "a", false);
    REQUIRE(fs->CreateDirectory(d + "/c").ok());
    REQUIRE(fs->CreateDirectory(d + "/c").ok());
    Write(fs, d + "/c/inner", "i", false);
    CHECK(fs->List(d).value() == std::vector<std::string>{"a", "b", "c"});
    CHECK(fs->Exists(d + "/c").value());
    CHECK_FALSE(fs->OpenForWriting(d + "/a", Mode::kCreateNew).ok());
    CHECK_FALSE(fs->CreateDirectory(d + "/a").ok());
    CHECK_FALSE(fs->RemoveDirectory(d + "/c").ok());

    REQUIRE(fs->Rename(d + "/a", d + "/b").ok());
    CHECK(Read(fs, d + "/b") == "a");
    REQUIRE(fs->Rename(d + "/c", d + "/e").ok());
    CHECK(Read(fs, d + "/e/inner") == "i");
    CHECK(fs->List(d).value() == std::vector<std::string>{"b", "e"});
    REQUIRE(RemoveTree(fs, d + "/e").ok());
    REQUIRE(RemoveTree(fs, d + "/e").ok());
    REQUIRE(fs->Remove(d + "/b").ok());
    CHECK(fs->List(d).value().empty());
    CHECK(fs->FreeBytes(d).value() > 0);
  });
}

TEST_CASE("a lock excludes a second one until it is given back") {
  ForAll([](FileSystem* fs, const std::string& d) {
    auto lock = fs->Lock(d + "/lock");
    REQUIRE(lock.ok());
    CHECK(fs->Lock(d + "/lock").status().code() == Code::kInvalidArgument);
    lock.value().reset();
    CHECK(fs->Lock(d + "/lock").ok());
  });
}

TEST_CASE("a file is replaced as a whole") {
  ForAll([](FileSystem* fs, const std::string& d) {
    REQUIRE(WriteFileAtomically(fs, d + "/f", "one").ok());
    REQUIRE(WriteFileAtomically(fs, d + "/f", "second").ok());
    CHECK(Read(fs, d + "/f") == "second");
    CHECK(fs->List(d).value() == std::vector<std::string>{"f"});
  });
  CHECK(DirectoryOf("a/b") == "a");
  CHECK(DirectoryOf("b") == ".");
  CHECK(DirectoryOf("/b") == "/");
  CHECK(DirectoryOf("/a/b/") == "/a");
  CHECK(DirectoryOf("/a//b//") == "/a");
  CHECK(DirectoryOf("b/") == ".");
  CHECK(DirectoryOf("//b") == "/");
  CHECK(DirectoryOf("/") == "/");
  CHECK(DirectoryOf("") == ".");
}

TEST_CASE("overlaid: the files below are there to read and stay as they are") {
  SimFileSystem base;
  base.SetContents("/d/a", "below");
  base.SetContents("/d/b", "kept");
  base.SetContents("/d/old/inner", "deep");
  const uint64_t changes = base.changing_calls();
  OverlayFileSystem fs(&base);
  CHECK(Read(&fs, "/d/a") == "below");
  REQUIRE(MustOpen(&fs, "/d/a", Mode::kKeep)->Append(" and above").ok());
  CHECK(Read(&fs, "/d/a") == "below and above");
  REQUIRE(fs.Truncate("/d/b", 2).ok());
  CHECK(Read(&fs, "/d/b") == "ke");
  REQUIRE(fs.Rename("/d/old", "/d/new").ok());
  CHECK(Read(&fs, "/d/new/inner") == "deep");
  CHECK_FALSE(fs.Exists("/d/old").value());
  CHECK_FALSE(fs.Exists("/d/old/inner").value());
  CHECK(fs.List("/d").value() == std::vector<std::string>{"a", "b", "new"});
  REQUIRE(RemoveTree(&fs, "/d").ok());
  CHECK_FALSE(fs.Exists("/d/a").value());
  CHECK(base.changing_calls() == changes);
  CHECK(base.Contents("/d/a") == "below");
  CHECK(base.Contents("/d/b") == "kept");
  // Another process uses what lies below.
  const auto lock = base.Lock("/d/b");
  OverlayFileSystem other(&base);
  CHECK(other.Lock("/d/b").status().code() == Code::kInvalidArgument);
}

TEST_CASE("simulated: bytes survive a crash when synced, names when their directory was") {
  SimFileSystem fs;
  REQUIRE(fs.CreateDirectory("/d").ok());
  REQUIRE(fs.SyncDirectory("/").ok());
  Write(&fs, "/d/bytes", "kept", true);
  Write(&fs, "/d/empty", "lost", false);
  REQUIRE(fs.SyncDirectory("/d").ok());
  Write(&fs, "/d/name", "lost", true);
  Write(&fs, "/d/bytes2", "x", true);
  fs.CrashLosingAll();
  CHECK(fs.List("/d").value() == std::vector<std::string>{"bytes", "empty"});
  CHECK(Read(&fs, "/d/bytes") == "kept");
  CHECK(Read(&fs, "/d/empty") == "");
  // A removal that was not synced comes back, and so does the old name of a rename.
  REQUIRE(fs.Remove("/d/empty").ok());
  REQUIRE(fs.Rename("/d/bytes", "/d/new").ok());
  fs.CrashLosingAll();
  CHECK(fs.List("/d").value() == std::vector<std::string>{"bytes", "empty"});
}

TEST_CASE("simulated: a rename happens as a whole or not at all") {
  bool kept = false;
  bool lost = false;
  for (uint64_t seed = 0; seed < 40; ++seed) {
    SimFileSystem fs;
    fs.SetContents("/d/from/f", "x");
    fs.SetContents("/d/a", "a");
    REQUIRE(fs.Rename("/d/from", "/d/to").ok());
    REQUIRE(fs.Rename("/d/a", "/d/b").ok());
    Rng rng(seed);
    fs.Crash(&rng);
    const bool moved = fs.Exists("/d/to").value();
    CHECK(fs.Exists("/d/from").value() != moved);
    CHECK(fs.Contents(moved ? "/d/to/f" : "/d/from/f") == "x");
    CHECK(fs.Exists("/d/a").value() != fs.Exists("/d/b").value());
    (moved ? kept : lost) = true;
    // Synced, it is certain.
    REQUIRE(fs.Rename(moved ? "/d/to" : "/d/from", "/d/final").ok());
    REQUIRE(fs.SyncDirectory("/d").ok());
    fs.CrashLosingAll();
    CHECK(fs.Contents("/d/final/f") == "x");
    CHECK_FALSE(fs.Exists("/d/to").value());
    CHECK_FALSE(fs.Exists("/d/from").value());
  }
  CHECK(kept);
  CHECK(lost);
}

TEST_CASE("simulated: unsynced sectors survive in any subset, synced ones always") {
  const std::string old(2048, 'o');
  std::set<std::string> outcomes;
  for (uint64_t seed = 0; seed < 300; ++seed) {
    SimFileSystem fs;
    fs.SetContents("/f", old);
    auto file = MustOpen(&fs, "/f", Mode::kKeep);
    const std::string fresh(1536, 'n');
    const std::string_view part = fresh;
    REQUIRE(file->WriteAt(512, {&part, 1}).ok());
    Rng rng(seed);
    fs.Crash(&rng);
    const std::string after = Read(&fs, "/f");
    REQUIRE(after.size() == 2048);
    CHECK(after.substr(0, 512) == old.substr(0, 512));
    std::string kinds;
    for (size_t s = 0; s < 4; ++s) {
      CHECK(after.substr(s * 512, 512) == std::string(512, after[s * 512]));
      kinds += after[s * 512];
    }
    outcomes.insert(kinds);
    CHECK_FALSE(file->Append("x").ok());  // the handle died with the machine
    Rng same(seed);
    SimFileSystem again;
    again.SetContents("/f", old);
    REQUIRE(MustOpen(&again, "/f", Mode::kKeep)->WriteAt(512, {&part, 1}).ok());
    again.Crash(&same);
    CHECK(Read(&again, "/f") == after);
  }
  CHECK(outcomes.size() == 8);
}

TEST_CASE("P40 simulated: after a failed sync the bytes can be read but never become durable") {
  SimFileSystem fs;
  fs.SetContents("/f", "");
  auto file = MustOpen(&fs, "/f", Mode::kKeep);
  REQUIRE(file->Append("gone").ok());
  fs.FailNth(FileCall::kSync, 1, Fault::kIoError);
  CHECK(file->Sync().code() == Code::kIoError);
  CHECK(fs.fault_happened());
  CHECK(file->Sync().ok());
  CHECK(Read(&fs, "/f") == "gone");
  fs.KillProcess();
  CHECK(Read(&fs, "/f") == "gone");
  fs.CrashLosingAll();
  CHECK(Read(&fs, "/f") == "");
}

TEST_CASE("simulated: faults hit the call they were meant for") {
  SimFileSystem fs;
  fs.SetContents("/d/f", "");
  auto file = MustOpen(&fs, "/d/f", Mode::kKeep);
  fs.FailNth(2, Fault::kNoSpace);
  CHECK(file->Append("a").ok());
  CHECK(fs.FileSize("/d/f").ok());  // not counted
  CHECK(file->Append("b").code() == Code::kNoSpace);
  CHECK(file->Append("c").ok());
  CHECK(Read(&fs, "/d/f") == "ac");
  fs.FailNth(1, Fault::kShortWrite);
  CHECK(file->Append("1234").code() == Code::kNoSpace);
  CHECK(Read(&fs, "/d/f") == "ac12");
  fs.FailNth(FileCall::kRead, 1, Fault::kIoError);
  CHECK(fs.OpenForReading("/d/f").status().code() == Code::kIoError);
  fs.FailNth(1, Fault::kIoError);
  fs.ClearFaults();
  CHECK(file->Sync().ok());

  fs.SetCapacity(10);
  CHECK(fs.FreeBytes("/").value() == 10 - fs.UsedBytes());
  CHECK(file->Append("0123456789").code() == Code::kNoSpace);
  CHECK(fs.UsedBytes() == 10);
  fs.FlipBit("/d/f", 0, 1);
  CHECK(Read(&fs, "/d/f")[0] == 'c');
  CHECK(fs.AllFiles() == std::vector<std::string>{"/d/f"});
}

}  // namespace
}  // namespace holdfast::storage
