#include "request/merge_replies.h"

#include <algorithm>
#include <charconv>
#include <span>

#include "base/check.h"
#include "resp/reply_parser.h"
#include "resp/writer.h"

namespace holdfast::engine {
namespace {

std::string AnyOk(const std::vector<std::string>& replies) {
  const std::string* best = &replies[0];
  for (const std::string& reply : replies) {
    if (reply[0] != '-') return reply;
    if (!reply.starts_with("-NOTBUSY")) best = &reply;
  }
  return *best;
}

// All partitions list the same histories: prefix, time, size, begin, keys, bytes.
void MergeHistories(const std::vector<std::string>& replies, resp::Writer* writer) {
  std::vector<resp::Reply> all;
  for (const std::string& bytes : replies) {
    resp::ReplyParser parser(resp::ReplyLimits::OfOwn());
    CHECK(parser.Next(bytes) == resp::ParseOutcome::kRequest);
    const std::vector<resp::Reply>& some = parser.reply().elements;
    for (size_t i = 0; i < some.size(); ++i) {
      if (i == all.size()) {
        all.push_back(some[i]);
        continue;
      }
      std::vector<resp::Reply>& sum = all[i].elements;
      sum[3].integer = std::max(sum[3].integer, some[i].elements[3].integer);
      for (const size_t at : {4, 5}) sum[at].integer += some[i].elements[at].integer;
    }
  }
  writer->Array(all.size());
  for (const resp::Reply& history : all) {
    writer->Array(history.elements.size());
    writer->Bulk(history.elements[0].string);
    for (const resp::Reply& number : std::span(history.elements).subspan(1)) {
      number.is_null() ? writer->Null() : writer->Integer(number.integer);
    }
  }
}

}  // namespace

int64_t ReplyNumber(std::string_view reply, size_t* length) {
  const size_t end = reply.find('\r');
  CHECK(end != std::string_view::npos);
  int64_t number = 0;
  std::from_chars(reply.data() + 1, reply.data() + end, number);
  *length = end + 2;
  return number;
}

std::string MergeReplies(const Command& command, int protocol, uint64_t turn,
                         const std::vector<std::string>& replies) {
  if (command.merge == Merge::kAnyOk) return AnyOk(replies);
  for (const std::string& reply : replies) {
    if (reply[0] == '-') return reply;
  }
  std::string merged;
  resp::Writer writer(&merged, protocol);
  size_t header;
  switch (command.merge) {
    case Merge::kSumIntegers: {
      int64_t sum = 0;
      for (const std::string& reply : replies) sum += ReplyNumber(reply, &header);
      writer.Integer(sum);
      return merged;
    }
    case Merge::kConcatArrays: {
      int64_t count = 0;
      for (const std::string& reply : replies) count += ReplyNumber(reply, &header);
      writer.Array(static_cast<size_t>(count));
      for (const std::string& reply : replies) {
        ReplyNumber(reply, &header);
        merged.append(reply, header);
      }
      return merged;
    }
    case Merge::kFirstNonNil: {
      // Begins at a different partition each time, so that none is preferred.
      const size_t start = turn % replies.size();
      for (size_t i = 0; i < replies.size(); ++i) {
        const std::string& reply = replies[(start + i) % replies.size()];
        if (reply[0] == '$' && reply[1] != '-') return reply;
      }
      return replies[0];
    }
    case Merge::kHistories:
      MergeHistories(replies, &writer);
      return merged;
    case Merge::kArrayInKeyOrder:
    case Merge::kFirstOk:
    case Merge::kAnyOk:
    case Merge::kNone:
      break;
  }
  return replies[0];
}

}  // namespace holdfast::engine
