#include "tools/recover_text.h"

#include <fmt/format.h>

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

std::string KeysOf(const data::Trace& txn) {
  if (txn.keys.empty() && txn.has_more_keys)
    return " whole databases (a flush, SWAPDB, a history or an index)\n";
  std::string text;
  for (const std::string& key : txn.keys) engine::AppendQuoted(key, &text.append(" "));
  return text + (txn.has_more_keys ? " ...\n" : txn.keys.empty() ? " no key here\n" : "\n");
}

std::string LossOf(const offline::RecoveredGroup& group, bool is_meta) {
  using enum offline::RecoveredGroup::Source;
  const std::string time = UtcTime(group.changed_ms);
  const std::string last =
      group.changed_ms == 0 ? "" : "; the last change here is of " + time + " UTC";
  switch (group.source) {
    case kComplete:
      return fmt::format(": nothing{}, since a majority of its voters is here",
                         group.in_doubt.empty() ? "" : " but the following");
    case kParent:
      return " has its keys from before a split or merge, and no part of later transactions" + last;
    case kBackup:
      return ": writes after the backup of " + time + " UTC";
    case kNothing:
      return fmt::format(": all keys, which had the slots {}-{}", group.share.first,
                         group.share.last);
    case kLog:
      break;
  }
  return fmt::format(": {} after index {}{}",
                     is_meta ? "users, functions and settings changed" : "writes", group.kept.index,
                     last);
}

std::string DescribeGroups(const offline::Recovery& recovery) {
  std::string text;
  for (const offline::RecoveredGroup& group : recovery.groups) {
    const bool is_meta = &group == &recovery.groups.back();
    text += is_meta ? "  the group meta" : "  partition " + std::to_string(group.share.number);
    text += LossOf(group, is_meta) + '\n';
    for (const data::Trace& txn : group.in_doubt)
      text += "    a far transaction whose commit may be lost would have changed" + KeysOf(txn);
    if (group.caught_up_ms == 0 && recovery.ends_standby &&
        group.source != offline::RecoveredGroup::Source::kComplete)
      text += "    how far its standby was behind isn't known\n";
    if (group.caught_up_ms == 0) continue;
    text += "    its standby has all that was acknowledged before " + UtcTime(group.caught_up_ms) +
            " UTC\n";
  }
  for (const NodeSummary& node : recovery.nodes) {
    for (const GroupState& group : node.groups) {
      if (!group.is_damaged) continue;
      text += fmt::format("  {} is damaged in {}, so its log there, up to {}, isn't used\n",
                          offline::GroupName(group), node.directory,
                          group.damaged_last.index == 0
                              ? "an unknown index"
                              : "index " + std::to_string(group.damaged_last.index));
    }
  }
  return text;
}

std::string DescribeTorn(const offline::Recovery& recovery) {
  std::string text;
  for (const auto& [pair, other] : recovery.torn_pairs) {
    text += fmt::format("  partition {} may keep its part of a far transaction that {} has lost\n",
                        pair.keeper.number,
                        other ? "partition " + std::to_string(*other) : "another partition");
    if (pair.may_have_earlier) {
      text += pair.txns.empty() ? "    which ones isn't known\n"
                                : "    there may be earlier ones than these\n";
    }
    for (const data::Trace& txn : pair.txns) {
      text += "    at " + UtcTime(txn.at_ms) + " UTC it changed" + KeysOf(txn);
    }
  }
  if (!text.empty())
    text += "  further partitions of these transactions may keep their parts, too\n";
  for (const uint32_t partition : recovery.torn) {
    text += fmt::format(
        "  partition {} loses its part of a transaction that others keep: another node may have "
        "what is missing\n",
        partition);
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
           "Not all have heard of the last splits and merges. --recover takes the newest of each "
           "slot from the nodes that --survivors or --with names.\n";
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
  return text +
         "--recover takes the newest of each from the nodes that --survivors or --with names.\n";
}

std::string DescribeShares(const offline::Recovery& recovery) {
  constexpr double kMb = 1 << 20;
  std::vector<std::vector<std::string>> rows = {{"directory", "MB", "partitions"}};
  const auto partitions = std::span(recovery.groups).first(recovery.groups.size() - 1);
  for (size_t n = 0; n < recovery.nodes.size(); ++n) {
    std::string numbers;
    double bytes = 0;
    for (const offline::RecoveredGroup& group : partitions) {
      if (std::ranges::count(group.holders, n) == 0) continue;
      numbers += (numbers.empty() ? "" : " ") + std::to_string(group.share.number);
      bytes += static_cast<double>(group.bytes);
    }
    rows.push_back({recovery.nodes[n].directory, fmt::format("{:.1f}", bytes / kMb),
                    numbers.empty() ? "-" : numbers});
  }
  uint64_t all = 0;
  for (const offline::RecoveredGroup& group : partitions) all += group.bytes;
  const size_t copies = std::min(recovery.factor, recovery.nodes.size());
  return fmt::format(
      "\n{}After the start each partition goes to up to {} of these nodes, which then have {:.1f} "
      "MB of "
      "stores on\naverage. If that is too much, you need more nodes than replication-factor.\n",
      Table(rows), copies, static_cast<double>(all * copies / recovery.nodes.size()) / kMb);
}

std::string DescribeNewCluster(const offline::Recovery& recovery) {
  return fmt::format("\n{} of the new cluster {} now.\n",
                     recovery.groups.back().holders.size() == 1 ? "This node is the only member"
                                                                : "These nodes are the members",
                     cluster::FormatId(recovery.cluster_id));
}

std::string DescribeRecovery(const offline::Recovery& recovery) {
  std::string text;
  for (const NodeSummary& node : recovery.nodes) text += DescribeNode(node) + '\n';
  text += "What the old cluster acknowledged behind the logs that are kept is lost:\n";
  text += DescribeGroups(recovery);
  for (const data::History& history : recovery.dropped) {
    std::string prefix;
    engine::AppendQuoted(history.prefix, &prefix);
    text += fmt::format(
        "  the history {} in database {}, which not all partitions have. Its keys stay: send "
        "HISTORY KEEP again\n",
        prefix, history.db);
  }
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    if ((recovery.in_memory >> db & 1) != 0)
      text += fmt::format("  the keys of database {}, which is in memory\n", db);
    if ((recovery.put_on_disk >> db & 1) == 0) continue;
    text += fmt::format(
        "  database {} is put on disk, since only some partitions have it in memory\n", db);
  }
  text += DescribeTorn(recovery);
  text += fmt::format(
      "\nNumbers that the old cluster may have given out don't come again:\n"
      "  revisions and fencing tokens begin above {}, which is {} hours ahead\n"
      "  of where the old cluster's would be by now, or of the last change here.\n"
      "  The clock has to be right; it says {} UTC\n",
      recovery.revision, offline::kRevisionLeadMs / 3'600'000, UtcTime(recovery.clock_ms));
  text += DescribeSequences(recovery.sequences);
  text +=
      "  a sequence whose creation is lost begins anew: give it a START above the old ones\n"
      "\nLocks stay with their owners, and their leases begin anew at full length. A lock whose\n"
      "grant is lost is free, and its next owner gets a higher fencing token.\n";
  if (recovery.ends_standby) text += "\nstandby-zones is cleared, so the standbys vote.\n";
  if (recovery.groups.back().holders.size() > 1) text += DescribeShares(recovery);
  if (!recovery.set_aside.empty()) {
    text += "\nStores that are damaged, or have more than is kept, stay until you delete them:\n";
    for (const std::string& path : recovery.set_aside) text += "  " + path + '\n';
  }
  if (recovery.is_rehearsal) {
    text +=
        "\nThis is a rehearsal: the old cluster goes on serving, and grants the same locks. Keep\n"
        "its clients away from the new one. These directories can't return to the old cluster.\n";
  } else if (!recovery.removed.empty()) {
    text += "\nThe new cluster refuses the other nodes of the old one:\n";
    for (const auto& [id, address] : recovery.removed)
      text += "  " + cluster::FormatId(id) + " at " + address + '\n';
    text +=
        "None of them may serve clients any more: end those that still run. To use their machines\n"
        "again, delete their data directories and let them join.\n";
  }
  return text;
}

std::string DescribeRestored(const offline::Restored& restored) {
  std::string text = fmt::format(
      "\nNumbers that were given out since the backup don't come again:\n"
      "  revisions and fencing tokens begin above {}, which is {} hours ahead\n"
      "  of this machine's clock\n",
      restored.revision, restored.ahead_ms / 3'600'000);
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
