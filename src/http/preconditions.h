// If-Match and If-None-Match (RFC 9110, section 13), where an entity tag is a key's revision in
// quotes. Revision 0 means that the key doesn't exist. Any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "net/http_reader.h"

namespace holdfast::http {

class Preconditions {
 public:
  static Result<Preconditions> Of(const net::HttpHead& head);

  bool empty() const { return !match_.is_given && !none_match_.is_given; }
  bool PassesIfMatch(int64_t revision) const { return !match_.is_given || match_.Has(revision); }
  bool Passes(int64_t revision) const {
    return PassesIfMatch(revision) && !none_match_.Has(revision);
  }
  // Set if no other revision can pass.
  std::optional<int64_t> OnlyRevision() const;

 private:
  struct Tags {
    // Adds a header's list. False: it is none. Tags that are no revisions match nothing.
    [[nodiscard]] bool Add(std::string_view list, bool takes_weak);
    bool Has(int64_t revision) const;

    bool is_given = false;
    bool is_any = false;
    std::vector<int64_t> revisions;
  };

  Tags match_;
  Tags none_match_;
};

}  // namespace holdfast::http
