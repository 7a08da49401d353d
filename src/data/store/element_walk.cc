#include "data/store/element_walk.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/check.h"

namespace holdfast::data {
namespace {

// One iterator has to do for runs and singles, since two would see different states of the store.
// So runs are read ahead, more of them each time.
constexpr size_t kLeastReadAheadBytes = size_t{16} << 10;
constexpr size_t kMostReadAheadBytes = size_t{1} << 20;

}  // namespace

Status ParseElements(std::string_view bytes, std::vector<StoredElement>* elements) {
  elements->clear();
  ByteReader in(bytes);
  do {
    uint8_t kind;
    StoredElement& element = elements->emplace_back();
    if (!in.ReadByte(&kind) || kind != '+' || !in.ReadLengthPrefixed(&element.name) ||
        !in.ReadLengthPrefixed(&element.value)) {
      return Status::Corruption("store holds a damaged run of elements");
    }
  } while (!in.empty());
  return Status::Ok();
}

ElementWalk::ElementWalk(storage::StoreIterator* records, std::string prefix,
                         const ElementForms& forms)
    : records_(records),
      prefix_(std::move(prefix)),
      run_prefix_(kRunRecords + prefix_.substr(1)),
      inline_elements_(forms.inline_elements),
      reads_singles_(forms.has_singles),
      reads_runs_(forms.has_runs) {
  CHECK(prefix_ == kElementRecords || prefix_.size() == kGenerationPrefix);
}

std::string_view ElementWalk::name() const { return key().substr(kGenerationPrefix); }

bool ElementWalk::IsIn(std::string_view prefix) {
  if (records_->Valid()) return records_->key().starts_with(prefix);
  if (status_.ok()) status_ = records_->status();
  return false;
}

void ElementWalk::SeekSingle(const std::string& key) {
  records_->Seek(key);
  if (backwards_ && (!records_->Valid() || records_->key() != key)) records_->SeekBefore(key);
  has_single_ = IsIn(prefix_);
}

void ElementWalk::Begin(std::string_view rest, bool backwards) {
  backwards_ = backwards;
  has_single_ = false;
  runs_.clear();
  read_ahead_bytes_ = kLeastReadAheadBytes;
  if (reads_runs_) {
    const std::string run_key = auto(run_prefix_).append(rest);
    records_->Seek(run_key);
    if (backwards_ && !IsIn(run_prefix_)) records_->SeekBefore(run_key);
    ReadRuns();
  } else if (!inline_elements_.empty()) {
    runs_.emplace_back(run_prefix_, inline_elements_);
  }
  OpenRun();
  const std::string key = auto(prefix_).append(rest);
  while (HasRunElement() && IsBefore(key_in_run_, key)) NextInRuns();
  if (reads_singles_) SeekSingle(key);
  Arrive();
}

void ElementWalk::ReadRuns() {
  next_run_.clear();
  for (size_t bytes = 0; IsIn(run_prefix_); Step()) {
    if (bytes >= read_ahead_bytes_) {
      next_run_ = records_->key();
      break;
    }
    bytes += runs_.emplace_back(records_->key(), records_->value()).second.size();
  }
  read_ahead_bytes_ = std::min(2 * read_ahead_bytes_, kMostReadAheadBytes);
}

void ElementWalk::OpenRun() {
  in_run_ = 0;
  run_.clear();
  if (runs_.empty() || !status_.ok()) return;
  const auto& [key, elements] = runs_.front();
  status_ = key.size() < kGenerationPrefix
                ? Status::Corruption("store holds a run of elements with a damaged key")
                : ParseElements(elements, &run_);
  if (!status_.ok()) return run_.clear();
  if (backwards_) std::ranges::reverse(run_);
  key_in_run_.assign(kElementRecords).append(key, 1, kGenerationPrefix - 1).append(run_[0].name);
}

void ElementWalk::NextInRuns() {
  if (++in_run_ < run_.size()) {
    key_in_run_.resize(kGenerationPrefix);
    key_in_run_.append(run_[in_run_].name);
    return;
  }
  runs_.pop_front();
  if (runs_.empty() && !next_run_.empty()) {
    const std::string single(has_single_ ? records_->key() : "");
    records_->Seek(next_run_);
    ReadRuns();
    if (has_single_) SeekSingle(single);
  }
  OpenRun();
}

void ElementWalk::Arrive() {
  if (has_single_ && HasRunElement() && records_->key() == key_in_run_) NextInRuns();
  is_at_single_ = has_single_ && (!HasRunElement() || IsBefore(records_->key(), key_in_run_));
}

void ElementWalk::Next() {
  if (is_at_single_) {
    Step();
    has_single_ = IsIn(prefix_);
  } else {
    NextInRuns();
  }
  Arrive();
}

}  // namespace holdfast::data
