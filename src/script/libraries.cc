#include "script/libraries.h"

#include <utility>

#include "base/log.h"
#include "base/numbers.h"

namespace holdfast::script {
namespace {

uint64_t BytesOf(const Library& library) { return sizeof(Library) + library.code.size(); }

}  // namespace

const LibrarySet::Found* LibrarySet::Find(std::string_view function) const {
  return functions.Find(ToLower(function));
}

bool LibrarySet::Has(const Library& library) const {
  const LibraryRef* present = libraries.Find(library.name);
  return present != nullptr && present->get() == &library;
}

Libraries::Libraries(std::atomic<uint64_t>* revision, std::function<void()> changed)
    : revision_(revision),
      changed_(std::move(changed)),
      present_(std::make_shared<const LibrarySet>()) {}

std::shared_ptr<const LibrarySet> Libraries::Present() const {
  const std::lock_guard lock(mutex_);
  return present_;
}

void Libraries::OnReset(const data::Keyspace&) {
  by_name_.Clear();
  by_function_.Clear();
  uncommitted_.clear();
  known_bytes_ = 0;
}

void Libraries::OnRead(const Batch& batch) {
  // What is older and wasn't committed never will be: another node has led since.
  absl::erase_if(uncommitted_,
                 [&batch](const auto& known) { return known.second.revision <= batch.revision; });
  if (batch.has_changes) Publish();
  // Only one thread writes it.
  if (batch.revision > revision_->load(std::memory_order_relaxed)) {
    revision_->store(batch.revision, std::memory_order_release);
  }
  changed_();
}

// Ends the process when the record can't be read: the library would be missing on this node only.
void Libraries::OnChange(const cluster::MetaChange& change) {
  if (change.is_deleted) return Remove(std::string(change.key.substr(kLibraryPrefix.size())));
  auto library = std::make_shared<Library>();
  const Status status = DecodeLibrary(change.key, change.value, library.get());
  if (!status.ok()) Fatal(status.message());
  Remove(library->name);
  known_bytes_ += BytesOf(*library);
  for (size_t i = 0; i < library->functions.size(); ++i) {
    by_function_.Put(ToLower(library->functions[i].name), {library, i});
  }
  by_name_.Put(library->name, library);
}

void Libraries::Remove(const std::string& name) {
  const LibrarySet::LibraryRef* present = by_name_.Find(name);
  if (present == nullptr) return;
  const LibrarySet::LibraryRef library = *present;
  known_bytes_ -= BytesOf(*library);
  for (const Function& function : library->functions) {
    const std::string lower = ToLower(function.name);
    // Of two records of one entry, the first may give a function to another library.
    const LibrarySet::Found* found = by_function_.Find(lower);
    if (found != nullptr && found->library == library) by_function_.Erase(lower);
  }
  by_name_.Erase(name);
}

void Libraries::NotePut(const Library& library, uint64_t revision) {
  for (const Function& function : library.functions) {
    uncommitted_.insert_or_assign(ToLower(function.name), Uncommitted{library.name, revision});
  }
}

// No two libraries have a function at the same time. So if it is in a committed record, that is the
// one of by_function_; if it is in an uncommitted one, no other was put with it since.
std::vector<std::string> Libraries::MayHave(std::string_view function) const {
  std::vector<std::string> names;
  const std::string lower = ToLower(function);
  const auto uncommitted = uncommitted_.find(lower);
  if (uncommitted != uncommitted_.end()) names.push_back(uncommitted->second.library);
  const LibrarySet::Found* found = by_function_.Find(lower);
  if (found != nullptr) names.push_back(found->library->name);
  return names;
}

void Libraries::Publish() {
  auto set = std::make_shared<LibrarySet>();
  set->libraries = by_name_.Snapshot();
  set->functions = by_function_.Snapshot();
  count_.store(by_name_.size(), std::memory_order_relaxed);
  functions_.store(by_function_.size(), std::memory_order_relaxed);
  bytes_.store(known_bytes_, std::memory_order_relaxed);
  // What the former set was the last to have is freed behind the lock.
  std::shared_ptr<const LibrarySet> former = std::move(set);
  {
    const std::lock_guard lock(mutex_);
    present_.swap(former);
  }
  generation_.fetch_add(1, std::memory_order_release);
}

}  // namespace holdfast::script
