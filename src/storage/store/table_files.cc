#include "storage/store/table_files.h"

#include <utility>

#include "base/check.h"

namespace holdfast::storage {

class TableFiles::File final : public RandomAccessFile {
 public:
  File(TableFiles* files, std::string path) : files_(files), path_(std::move(path)) {}
  ~File() override { files_->Forget(this); }

  Result<size_t> Read(uint64_t offset, size_t n, char* buffer) const override {
    // Reading opens the file when need be, which nobody sees.
    Result<Opened> file = files_->Use(const_cast<File*>(this));
    if (!file.ok()) return file.status();
    return file.value()->Read(offset, n, buffer);
  }

 private:
  friend class TableFiles;
  TableFiles* const files_;
  const std::string path_;
  // Guarded by files_->mutex_. `place_` means something while `opened_` isn't null.
  Opened opened_;
  std::list<File*>::iterator place_;
};

TableFiles::TableFiles(FileSystem* fs, size_t most_open) : fs_(fs), most_open_(most_open) {
  CHECK(most_open > 0);
}

Result<std::unique_ptr<RandomAccessFile>> TableFiles::Open(const std::string& path) {
  auto file = std::make_unique<File>(this, path);
  // Whether it is there is to be known now.
  const Result<Opened> opened = Use(file.get());
  if (!opened.ok()) return opened.status();
  return std::unique_ptr<RandomAccessFile>(std::move(file));
}

size_t TableFiles::open() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return open_.size();
}

Result<TableFiles::Opened> TableFiles::Use(File* file) {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (file->opened_ != nullptr) {
      open_.splice(open_.begin(), open_, file->place_);
      return file->opened_;
    }
  }
  Result<std::unique_ptr<RandomAccessFile>> fresh = fs_->OpenForReading(file->path_);
  if (!fresh.ok()) return fresh.status();
  Opened opened = std::move(fresh).value();
  Opened closed;  // behind the lock
  const std::lock_guard<std::mutex> lock(mutex_);
  if (file->opened_ != nullptr) return file->opened_;  // another thread was faster
  if (open_.size() >= most_open_) {
    closed = std::move(open_.back()->opened_);
    open_.back()->opened_ = nullptr;
    open_.pop_back();
  }
  open_.push_front(file);
  file->place_ = open_.begin();
  file->opened_ = opened;
  return opened;
}

void TableFiles::Forget(File* file) {
  Opened closed;
  const std::lock_guard<std::mutex> lock(mutex_);
  if (file->opened_ == nullptr) return;
  open_.erase(file->place_);
  closed = std::move(file->opened_);
}

}  // namespace holdfast::storage
