#include "backup/source.h"

#include <set>
#include <utility>

#include "base/check.h"
#include "data/store/record.h"
#include "raft/membership.h"

namespace holdfast::backup {

std::unique_ptr<GroupRecords> GroupRecords::Of(std::unique_ptr<data::SnapshotReader> view) {
  struct Own final : GroupRecords {
    Result<bool> Next(std::string* chunk) override {
      return view->Next(Source::kBlockBytes, chunk);
    }
    About about() const override { return {view->applied(), view->revision(), view->membership()}; }
    std::unique_ptr<data::SnapshotReader> view;
  };
  auto own = std::make_unique<Own>();
  own->view = std::move(view);
  return own;
}

Source::Source(std::vector<std::unique_ptr<GroupRecords>> readers, Manifest about,
               std::unique_ptr<LogFiles> log, std::atomic<uint64_t>* keys)
    : readers_(std::move(readers)), manifest_(std::move(about)), log_(std::move(log)), keys_(keys) {
  CHECK(readers_.size() >= 2);
  manifest_.groups.resize(readers_.size());
}

Result<bool> Source::Next(std::string* block) {
  if (over_) return false;
  block->assign(kBlockHead, '\0');
  const Result<bool> more = log_ == nullptr ? NextRecords(block) : log_->Next(kBlockBytes, block);
  RETURN_IF_ERROR(more.status());
  if (more.value() && log_ != nullptr) SealBlock(kLogGroup, log_blocks_++, block);
  if (more.value()) return true;
  for (; group_ < readers_.size(); ++group_) RETURN_IF_ERROR(EndGroup());
  if (log_ == nullptr && manifest_.keys() == 0 && manifest_.groups[0].databases.in_memory != 0) {
    return Status::InvalidArgument(
        "the backup would have no key: databases in memory are left out, and the others are empty. "
        "holdfast --copy copies those in memory");
  }
  over_ = true;
  block->append(EncodeManifest(manifest_));
  SealBlock(kManifestGroup, 0, block);
  return true;
}

Result<bool> Source::NextRecords(std::string* block) {
  for (; group_ < readers_.size(); ++group_) {
    const Result<bool> more = readers_[group_]->Next(block);
    RETURN_IF_ERROR(more.status());
    if (more.value()) {
      RETURN_IF_ERROR(Count(std::string_view(*block).substr(kBlockHead)));
      SealBlock(group_, static_cast<uint32_t>(manifest_.groups[group_].blocks++), block);
      return true;
    }
    RETURN_IF_ERROR(EndGroup());
  }
  return false;
}

Status Source::EndGroup() {
  const GroupRecords::About about = readers_[group_]->about();
  manifest_.groups[group_].applied = about.applied;
  manifest_.groups[group_].revision = about.revision;
  raft::Membership members{{manifest_.node_id}, {}, {}};
  if (!about.membership.empty()) {
    Result<raft::Membership> decoded = raft::DecodeMembership(about.membership);
    RETURN_IF_ERROR(decoded.status());
    members = std::move(decoded).value();
  }
  std::set<uint64_t> nodes(manifest_.nodes.begin(), manifest_.nodes.end());
  for (const auto* ids : {&members.voters, &members.outgoing, &members.learners}) {
    nodes.insert(ids->begin(), ids->end());
  }
  manifest_.nodes.assign(nodes.begin(), nodes.end());
  readers_[group_].reset();  // the store needn't keep this moment any longer
  return Status::Ok();
}

Status Source::Count(std::string_view records) {
  Group& group = manifest_.groups[group_];
  const uint64_t before = group.keys;
  RETURN_IF_ERROR(ForEachRecord(records, [&group](std::string_view key, std::string_view value) {
    ++group.records;
    group.keys += IsKey(key) ? 1 : 0;
    if (key == data::kDatabasesRecord) return data::ParseDatabaseMap(value, &group.databases);
    return Status::Ok();
  }));
  if (group_ < manifest_.partitions()) keys_->fetch_add(group.keys - before);
  return Status::Ok();
}

}  // namespace holdfast::backup
