#include "server/import/import_source.h"

#include <algorithm>
#include <sstream>
#include <utility>

namespace holdfast::server {
namespace {

constexpr std::string_view kManifest = ".manifest";

bool BeginsSnapshot(std::string_view bytes) {
  return bytes.starts_with("REDIS") || bytes.starts_with("VALKEY");
}

bool IsHex(char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); }

// Servers may share the folder, each with an appendfilename of its own.
Result<std::string> OnlyManifest(const std::string& directory, std::vector<std::string> names) {
  std::erase_if(names, [](const std::string& name) { return !name.ends_with(kManifest); });
  if (names.empty()) {
    return Status::InvalidArgument(directory +
                                   " has no file whose name ends in .manifest: name a "
                                   "file such as dump.rdb");
  }
  if (names.size() > 1) {
    return Status::InvalidArgument(directory + " has several manifests, such as " + names[0] +
                                   " and " + names[1] + ": name one of them");
  }
  return directory + "/" + names[0];
}

}  // namespace

Result<ImportSource> ImportSource::Open(storage::FileSystem* fs, const std::string& path) {
  ImportSource source(fs);
  if (path.ends_with(kManifest)) {
    RETURN_IF_ERROR(source.AddManifest(path));
  } else if (const Result<std::vector<std::string>> names = fs->List(path); names.ok()) {
    const Result<std::string> manifest = OnlyManifest(path, names.value());
    RETURN_IF_ERROR(manifest.status());
    RETURN_IF_ERROR(source.AddManifest(manifest.value()));
  } else {
    RETURN_IF_ERROR(source.AddFile(path));
  }
  if (source.size_ == 0) return Status::InvalidArgument(path + " is empty");
  return source;
}

Status ImportSource::AddFile(const std::string& path) {
  const Result<uint64_t> size = fs_->FileSize(path);
  RETURN_IF_ERROR(size.status());
  files_.push_back({path, size.value()});
  size_ += size.value();
  return Status::Ok();
}

// Lines such as "file appendonly.aof.2.incr.aof seq 2 type i", in the order in which they count;
// those of type h are no longer needed.
Status ImportSource::AddManifest(const std::string& path) {
  const size_t slash = path.rfind('/');
  const std::string directory = slash == std::string::npos ? "." : path.substr(0, slash);
  const Result<std::string> text = storage::ReadFile(fs_, path, 1 << 20);
  RETURN_IF_ERROR(text.status());
  std::istringstream lines(text.value());
  for (std::string line; std::getline(lines, line);) {
    if (line.empty() || line[0] == '#') continue;
    std::istringstream words(line);
    std::string word;
    std::string name;
    std::string type;
    while (words >> word) {
      if (word == "file") words >> name;
      if (word == "type") words >> type;
    }
    if (name.empty() || type.empty() || name.find('/') != std::string::npos) {
      return Status::Corruption(path + " has a damaged line: " + line);
    }
    if (type != "h") RETURN_IF_ERROR(AddFile(directory + "/" + name));
  }
  return Status::Ok();
}

Status ImportSource::Damaged(const std::string& what) const {
  return Status::Corruption(files_[file_].path + ", byte " + std::to_string(offset_ + at_) + ": " +
                            what);
}

Status ImportSource::OpenNext() {
  Result<std::unique_ptr<GzipFile>> file = GzipFile::Open(files_[file_].path);
  RETURN_IF_ERROR(file.status());
  open_ = std::move(file).value();
  all_read_ = false;
  buffer_.clear();
  offset_ = 0;
  at_ = 0;
  RETURN_IF_ERROR(ReadMore());
  // As `redis-cli --rdb - | gzip` leaves it when the first of them fails. An append-only file's
  // last part may have nothing yet.
  if (buffer_.empty() && files_.size() == 1) {
    return Status::InvalidArgument(files_[0].path + " is empty");
  }
  in_snapshot_ = BeginsSnapshot(buffer_);
  if (in_snapshot_) reader_ = std::make_unique<data::RdbReader>();
  if (!in_snapshot_ && !buffer_.empty() && buffer_[0] != '*' && buffer_[0] != '#') {
    return Damaged("it begins like neither a snapshot nor an append-only file");
  }
  return Status::Ok();
}

// A part that doesn't fit is begun again: with twice as many bytes each time, that costs little.
Status ImportSource::ReadMore() {
  constexpr size_t kAtOnce = size_t{4} << 20;
  buffer_.erase(0, at_);
  offset_ += std::exchange(at_, 0);
  if (all_read_) return Status::Ok();
  const size_t size = std::max(2 * buffer_.size(), kAtOnce);
  buffer_.reserve(size);
  // In steps, so that the room behind the file's end is never touched.
  while (buffer_.size() < size && !all_read_) {
    const size_t have = buffer_.size();
    const size_t wanted = std::min(size - have, kAtOnce);
    buffer_.resize(have + wanted);
    const Result<size_t> read = open_->Read(wanted, buffer_.data() + have);
    RETURN_IF_ERROR(read.status());
    buffer_.resize(have + read.value());
    all_read_ = read.value() < wanted;
  }
  return Status::Ok();
}

// A server that doesn't know a snapshot's size marks its end by 40 characters, which
// `redis-cli --rdb -` writes as well. Others leave a line end there.
Status ImportSource::SkipEndMark() {
  constexpr size_t kMarkBytes = 40;
  constexpr size_t kLongestLineEnd = 2;
  if (Rest().size() <= kMarkBytes + kLongestLineEnd) RETURN_IF_ERROR(ReadMore());
  std::string_view rest = Rest();
  if (!all_read_ || rest.size() > kMarkBytes + kLongestLineEnd) return Status::Ok();
  while (rest.ends_with('\n') || rest.ends_with('\r')) rest.remove_suffix(1);
  const bool is_mark = rest.size() == kMarkBytes && std::all_of(rest.begin(), rest.end(), IsHex);
  if (is_mark || rest.empty()) at_ = buffer_.size();
  return Status::Ok();
}

Result<std::optional<ImportSource::Part>> ImportSource::NextOfSnapshot() {
  using Found = data::RdbReader::Part;
  size_t used;
  const Result<Found> found = reader_->Next(Rest(), &used);
  if (!found.ok()) return Damaged(found.status().message());
  at_ += used;
  switch (found.value()) {
    case Found::kMore: {
      const size_t had = Rest().size();
      RETURN_IF_ERROR(ReadMore());
      if (Rest().size() == had) return Damaged("it ends too early");
      return std::optional<Part>();
    }
    case Found::kKey:
      return std::optional(Part::kKey);
    case Found::kLibrary:
      return std::optional(Part::kLibrary);
    case Found::kIndexes:
      return std::optional(Part::kIndexes);
    case Found::kOther:
      return std::optional<Part>();
    case Found::kEnd:
      break;
  }
  if (writer_.empty()) writer_ = reader_->writer();
  if (losses_.empty()) losses_ = reader_->losses();
  in_snapshot_ = false;
  RETURN_IF_ERROR(SkipEndMark());
  return std::optional<Part>();
}

Result<std::optional<ImportSource::Part>> ImportSource::NextCommand() {
  if (Rest()[0] == '#') {  // a remark, such as the time
    const size_t end = Rest().find('\n');
    if (end != std::string_view::npos) {
      at_ += end + 1;
      return std::optional<Part>();
    }
  } else if (Rest()[0] != '*') {
    return Damaged("there is no command");
  } else {
    resp::ParserLimits limits;
    limits.max_bulk_bytes = SIZE_MAX / 4;
    const resp::ParseOutcome outcome = parser_->Next(Rest(), limits);
    if (outcome == resp::ParseOutcome::kError) return Damaged(std::string(parser_->error()));
    if (outcome == resp::ParseOutcome::kRequest) {
      command_ = Rest().substr(0, parser_->consumed());
      at_ += parser_->consumed();
      return std::optional(Part::kCommand);
    }
  }
  const size_t had = Rest().size();
  RETURN_IF_ERROR(ReadMore());
  if (Rest().size() > had) return std::optional<Part>();
  if (file_ + 1 < files_.size()) return Damaged("it ends inside a command");
  cut_bytes_ = had;
  at_ += had;
  return std::optional<Part>();
}

Result<ImportSource::Part> ImportSource::Next() {
  while (true) {
    if (open_ == nullptr) {
      if (file_ == files_.size()) return Part::kEnd;
      RETURN_IF_ERROR(OpenNext());
    }
    if (!in_snapshot_ && FileIsOver()) {
      done_ += files_[file_].size;
      offset_ = 0;
      at_ = 0;
      buffer_.clear();
      open_ = nullptr;
      ++file_;
      continue;
    }
    if (!in_snapshot_ && Rest().empty()) {
      RETURN_IF_ERROR(ReadMore());
      continue;
    }
    const Result<std::optional<Part>> part = in_snapshot_ ? NextOfSnapshot() : NextCommand();
    RETURN_IF_ERROR(part.status());
    if (part.value().has_value()) return *part.value();
  }
}

}  // namespace holdfast::server
