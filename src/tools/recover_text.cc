#include "tools/recover_text.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <ctime>

#include "cluster/meta/view.h"
#include "config/redact.h"

namespace holdfast::server {
namespace {

using offline::GroupState;
using offline::NodeSummary;

std::string LastChange(const GroupState& group) {
  return group.changed_ms == 0 ? "-" : UtcTime(group.changed_ms);
}

// Columns as wide as their longest cell, two blanks apart.
std::string Table(const std::vector<std::vector<std::string>>& rows) {
  std::vector<size_t> widths(rows.front().size());
  for (const auto& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  std::string text;
  for (const auto& row : rows) {
    for (size_t i = 0; i + 1 < row.size(); ++i) text += fmt::format("{:<{}}  ", row[i], widths[i]);
    text += row.back() + '\n';
  }
  return text;
}

std::string MembersOf(const raft::Membership& members) {
  std::string text = cluster::FormatIds(members.voters);
  if (!members.outgoing.empty()) text += " before: " + cluster::FormatIds(members.outgoing);
  if (!members.learners.empty()) text += " learners: " + cluster::FormatIds(members.learners);
  return text;
}

std::string ShortName(const GroupState& group) {
  return group.is_meta ? "meta" : std::to_string(group.partition);
}

std::string DescribeSequences(const std::vector<offline::LeaptSequence>& sequences) {
  std::string text;
  for (const offline::LeaptSequence& sequence : sequences) {
    std::string name;
    engine::AppendQuoted(sequence.name, &name);
    text +=
        fmt::format("  sequence {} in database {}: next number {} -> {}{}\n", name,
                    sequence.database, sequence.before.next, sequence.after.next,
                    offline::IsExhausted(sequence.after) && !offline::IsExhausted(sequence.before)
                        ? fmt::format(" EXHAUSTED, its MAX is {}: choose a smaller "
                                      "--sequence-leap if you know how far it was",
                                      sequence.before.max)
                        : "");
  }
  return text;
}

}  // namespace

std::string DescribeNode(const NodeSummary& node) {
  const storage::Identity& identity = node.identity;
  std::string text =
      fmt::format("{}: node {}", node.directory, cluster::FormatId(identity.node_id));
  text += identity.cluster_id == 0 ? ", in no cluster\n"
                                   : " of cluster " + cluster::FormatId(identity.cluster_id) + "\n";
  if (node.recovering) text += "Its recovery was interrupted: run --recover again.\n";
  std::vector<std::vector<std::string>> rows = {{"group", "last term", "last index", "applied",
                                                 "last change (UTC)", "term", "vote", "store bytes",
                                                 "voters"}};
  for (const GroupState& group : node.groups) {
    const raft::HardState& state = group.hard_state;
    rows.push_back({ShortName(group), std::to_string(group.last.term),
                    std::to_string(group.last.index), std::to_string(group.applied.index),
                    LastChange(group), std::to_string(state.term),
                    state.voted_for == raft::kNoNode ? "-" : cluster::FormatId(state.voted_for),
                    std::to_string(group.store_bytes),
                    group.is_damaged ? "damaged here"
                    : group.has_left || (group.last.index == 0 && identity.cluster_id != 0)
                        ? "no copy here"
                        : MembersOf(group.members)});
  }
  return text + Table(rows);
}

std::string CompareNodes(const std::vector<NodeSummary>& nodes) {
  std::string text =
      "For each group, the node with the highest last term is the newest; of those with the same, "
      "the one with the highest last index.\n";
  if (nodes.size() < 2) return text;
  const storage::Identity& first = nodes.front().identity;
  for (const NodeSummary& node : nodes) {
    if (node.identity.cluster_id != first.cluster_id ||
        node.identity.partitions != first.partitions || first.cluster_id == 0) {
      return text + "These nodes aren't of one cluster, so none of them is the newest.\n";
    }
  }
  for (const NodeSummary& node : nodes) {
    if (std::ranges::equal(node.groups, nodes[0].groups, {}, &GroupState::id, &GroupState::id))
      continue;
    return text +
           "Not all have heard of the last splits and merges. Try --recover of one, with the "
           "others named by --with: it says when another one has to be taken.\n";
  }
  const std::vector<std::vector<size_t>> newest = offline::NewestByGroup(nodes);
  for (size_t i = 0; i < nodes.size(); ++i) {
    const bool everywhere = std::all_of(newest.begin(), newest.end(), [i](const auto& best) {
      return std::find(best.begin(), best.end(), i) != best.end();
    });
    if (everywhere) return text + "The newest in every group: " + nodes[i].directory + '\n';
  }
  text += "None is the newest in every group:\n";
  for (size_t group = 0; group < newest.size(); ++group) {
    const NodeSummary& best = nodes[newest[group].front()];
    text += fmt::format("  {}: {}\n", offline::GroupName(best.groups[group]),
                        best.groups[group].last.index == 0 ? "none has it" : best.directory);
  }
  return text + "--recover of one takes the newest of each from those that --with names.\n";
}

std::string DescribeRecovery(const offline::Recovery& recovery, bool done) {
  const NodeSummary& node = recovery.before;
  std::string text = done ? fmt::format("This node is the only member of the new cluster {} now.\n",
                                        cluster::FormatId(recovery.cluster_id))
                          : "With --yes this node becomes the only member of a new cluster.\n";
  text += "\nWhat the old cluster acknowledged behind the logs that this node keeps is lost:\n";
  for (const GroupState& group : node.groups) {
    text += fmt::format("  {}: {} after index {}; the last change here is of {} UTC\n",
                        offline::GroupName(group),
                        group.is_meta ? "users, functions and settings changed" : "writes",
                        group.last.index, LastChange(group));
  }
  for (const auto& [directory, group] : recovery.damaged) {
    text += fmt::format("  {} is damaged in {}, so its log there, up to {}, isn't used\n",
                        offline::GroupName(group), directory,
                        group.damaged_last.index == 0
                            ? "an unknown index"
                            : "index " + std::to_string(group.damaged_last.index));
  }
  for (const uint32_t partition : recovery.inherited) {
    text += fmt::format(
        "  partition {} has its keys from before a split, and no part of later transactions\n",
        partition);
  }
  for (const data::History& history : recovery.dropped) {
    std::string prefix;
    engine::AppendQuoted(history.prefix, &prefix);
    text += fmt::format(
        "  the history {} in database {}, which not all partitions have. Its keys stay: send "
        "HISTORY KEEP again\n",
        prefix, history.db);
  }
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    if ((recovery.put_on_disk >> db & 1) == 0) continue;
    text += fmt::format(
        "  database {} is put on disk, since only some partitions have it in memory\n", db);
  }
  for (const uint32_t partition : recovery.ahead) {
    text += fmt::format(
        "  partition {} may keep its part of a far transaction whose other parts are lost\n",
        partition);
  }
  for (const uint32_t partition : recovery.torn) {
    text += fmt::format(
        "  partition {} loses its part of a transaction that others keep: --with may bring what is "
        "missing\n",
        partition);
  }
  text += fmt::format(
      "\nNumbers that the old cluster may have given out don't come again:\n"
      "  revisions and fencing tokens begin above {}, which is {} hours ahead\n"
      "  of where the old cluster's would be by now, or of the last change here.\n"
      "  The clock has to be right; it says {} UTC\n",
      recovery.revision, offline::kRevisionLeadMs / 3'600'000, UtcTime(recovery.clock_ms));
  text += DescribeSequences(recovery.sequences);
  text +=
      "  a sequence that this node never heard of begins anew: give it a START above the old ones\n"
      "\nLocks stay with their owners, and their leases begin anew at full length. A lock that\n"
      "this node never heard of is free: whoever takes it gets a higher fencing token.\n";
  if (!recovery.removed.empty()) {
    text += "\nThe new cluster refuses the nodes of the old one:\n";
    for (const raft::NodeId id : recovery.removed) text += "  " + cluster::FormatId(id) + '\n';
    text +=
        "None of them may serve clients any more: end those that still run. To use their machines\n"
        "again, delete their data directories and let them join.\n";
  }
  return text;
}

std::string DescribeRestored(const offline::Restored& restored, const std::string& directory) {
  std::string text = fmt::format(
      "{} is the data directory of a new node, with {} partitions. Start it as ever; new nodes "
      "may\n"
      "join it.\n"
      "\nNumbers that were given out since the backup don't come again:\n"
      "  revisions and fencing tokens begin above {}, which is {} hours ahead\n"
      "  of this machine's clock\n",
      directory, restored.partitions, restored.revision, restored.ahead_ms / 3'600'000);
  if (!restored.sequences.empty()) {
    text +=
        fmt::format("  {} numbers of each sequence are left out; --sequence-leap changes that\n",
                    restored.sequence_leap);
  }
  text += DescribeSequences(restored.sequences);
  if (restored.ended_sessions > 0) {
    text += fmt::format(
        "\n{} sessions are over, with their locks and keys: they can't be kept with another "
        "number\n"
        "of partitions\n",
        restored.ended_sessions);
  }
  return text;
}

}  // namespace holdfast::server
