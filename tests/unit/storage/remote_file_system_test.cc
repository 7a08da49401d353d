#include "storage/fs/remote_file_system.h"

#include <string>

#include "base/rng.h"
#include "storage/fs/sim_file_system.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::storage {
namespace {

struct ServedDirectory {
  ServedDirectory() { REQUIRE(disk.CreateDirectory("/data").ok()); }
  SimFileSystem disk;
  FileServer server{&disk, "/data"};
  size_t requests = 0;
  std::unique_ptr<FileSystem> remote =
      NewRemoteFileSystem("there", [this](const std::string& bytes) {
        ++requests;
        return server.Serve(bytes);
      });
};

TEST_CASE_FIXTURE(ServedDirectory, "a remote file has what was written, for few requests") {
  Rng rng(1);
  std::string expected;
  const auto writer = remote->OpenForWriting("there/file", FileSystem::OpenMode::kTruncate).value();
  for (int i = 0; i < 1000; ++i) {
    const std::string part(i == 500 ? 700'000 : rng.Below(4000), static_cast<char>(i));
    REQUIRE(writer->Append(part).ok());
    expected += part;
  }
  const std::string_view patch[] = {"one", "two"};
  REQUIRE(writer->WriteAt(5, patch).ok());
  expected.replace(5, 6, "onetwo");
  const auto reader = remote->OpenForReading("there/file").value();
  CHECK((disk.Contents("/data/file") == expected));
  for (int i = 0; i < 200; ++i) {
    const size_t at = rng.Below(expected.size());
    std::string read(rng.Below(600'000), '\0');
    read.resize(reader->Read(at, read.size(), read.data()).value());
    REQUIRE((read == expected.substr(at, read.size())));
  }
  CHECK(requests < 40);
  CHECK((ReadFile(remote.get(), "there/file").value() == expected));
}

TEST_CASE_FIXTURE(ServedDirectory, "a file server serves only its directory") {
  REQUIRE(WriteFileAtomically(remote.get(), "there/file", "bytes").ok());
  CHECK(remote->FileSize("there/other").status().code() == Code::kNotFound);
  for (const char* const path : {"there/../file", "there-too/file"}) {
    CHECK(remote->OpenForReading(path).status().code() == Code::kInvalidArgument);
    CHECK(remote->Rename("there/file", path).code() == Code::kInvalidArgument);
  }
  CHECK(server.Serve("nonsense").status().code() == Code::kInvalidArgument);
  CHECK(remote->List("there").value() == std::vector<std::string>{"file"});
}

}  // namespace
}  // namespace holdfast::storage
