#include "storage/store/empty_store.h"

namespace holdfast::storage {
namespace {

class EmptyStore final : public Store {
 public:
  Status Write(const StoreBatch&, bool) override {
    return Status::IoError("a write to the stand-in for a damaged store");
  }
  Status Sync() override { return Status::Ok(); }
  Status Get(std::string_view, std::string*) override { return Status::NotFound("no such record"); }
  Status Scan(std::string_view, std::string_view,
              absl::FunctionRef<bool(std::string_view, std::string_view)>) override {
    return Status::Ok();
  }
  std::unique_ptr<StoreIterator> NewIterator() override { return std::make_unique<Iterator>(); }
  uint64_t ApproximateBytes(std::string_view, std::string_view) override { return 0; }
  Status CompactRange(std::string_view, std::string_view) override { return Status::Ok(); }
  Status status() const override { return Status::Ok(); }

 private:
  struct Iterator final : StoreIterator {
    void Seek(std::string_view) override {}
    void SeekBefore(std::string_view) override {}
    void Next() override {}
    bool Valid() const override { return false; }
    std::string_view key() const override { return {}; }
    std::string_view value() const override { return {}; }
    Status status() const override { return Status::Ok(); }
  };
};

}  // namespace

std::unique_ptr<Store> NewEmptyStore() { return std::make_unique<EmptyStore>(); }

}  // namespace holdfast::storage
