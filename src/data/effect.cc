#include "data/effect.h"

#include <bit>
#include <cstring>

#include "base/bytes.h"
#include "base/check.h"
#include "data/objects/collection.h"

namespace holdfast::data {
namespace {

constexpr char kPayloadFormat = 1;
constexpr char kFormatWithParts = 2;
constexpr char kAuthorTag = 'A';
constexpr char kPartTag = 'T';
constexpr char kNoteTag = 'N';
constexpr char kAskedNoteTag = 'n';
constexpr char kRemoveWithExpiries = 'r';
constexpr char kHistoryTag = 'h';
constexpr uint8_t kHasPast = 1;
constexpr uint8_t kHasExpired = 2;

char TagOf(const Effect& effect) {
  const bool has_expiries = effect.kind == EffectKind::kRemove && effect.has_expiries;
  return has_expiries ? kRemoveWithExpiries : static_cast<char>(effect.kind);
}

// Its tag and the key of its record.
void AppendTagAndKey(std::string* out, const Effect& effect) {
  char bytes[3 + 4 * kMostVarintBytes + kMetaKeyPrefix];
  char* at = bytes;
  if (const OfHistory& history = effect.history; history.id != 0) {
    *at++ = kHistoryTag;
    at = PutVarint(at, history.id);
    *at++ = static_cast<char>((history.has_past ? kHasPast : 0) |
                              (history.has_expired ? kHasExpired : 0));
    at = PutVarint(at, static_cast<uint64_t>(history.ms));
    at = PutVarint(at, history.previous);
  }
  *at++ = TagOf(effect);
  at = PutVarint(at, kMetaKeyPrefix + effect.key.size());
  AppendUpTo(out, bytes, PutMetaKeyPrefix(at, effect.slot, effect.database));
  out->append(effect.key);
}

// Writes the length of the meta and of the `value_bytes` that will follow it, and then the meta.
void AppendPrefixedMeta(std::string* out, const Meta& meta, size_t value_bytes = 0) {
  char bytes[kMostVarintBytes + kMostMetaBytes];
  char* const begin = bytes + kMostVarintBytes;
  const char* const end = PutMeta(begin, meta);
  const size_t length = static_cast<size_t>(end - begin) + value_bytes;
  char* const front = begin - (std::bit_width(length) + 6) / 7;
  PutVarint(front, length);
  AppendUpTo(out, front, end);
}

std::string EncodePart(const std::vector<Place>& needs) {
  std::string part(1, kPartTag);
  AppendVarint(&part, needs.size());
  for (const Place& need : needs) {
    AppendVarint(&part, uint64_t{need.partition} * 2 + (need.joined ? 1 : 0));
    AppendVarint(&part, need.term);
    AppendVarint(&part, need.index);
  }
  return part;
}

bool ReadRecordKey(ByteReader* in, Effect* effect) {
  return in->ReadLengthPrefixed(&effect->record_key) &&
         ParseMetaKey(effect->record_key, &effect->slot, &effect->database, &effect->key);
}

Status ReadPrefixedMeta(ByteReader* in, Meta* meta) {
  std::string_view bytes;
  std::string_view rest;
  if (!in->ReadLengthPrefixed(&bytes)) return Status::Corruption("effect is cut short");
  RETURN_IF_ERROR(ParseMeta(bytes, meta, &rest));
  if (!rest.empty()) return Status::Corruption("effect has bytes behind its meta");
  return Status::Ok();
}

Status ReadPatch(ByteReader* in, Effect* effect) {
  RETURN_IF_ERROR(ReadPrefixedMeta(in, &effect->meta));
  if (!in->ReadVarint(&effect->offset) || !in->ReadVarint(&effect->new_size) ||
      !in->ReadLengthPrefixed(&effect->value)) {
    return Status::Corruption("patch effect is cut short");
  }
  if (effect->new_size > UINT32_MAX || effect->offset > effect->new_size ||
      effect->value.size() > effect->new_size - effect->offset) {
    return Status::Corruption("patch effect reaches outside its value");
  }
  return Status::Ok();
}

Status ReadCopy(ByteReader* in, Effect* effect) {
  RETURN_IF_ERROR(ReadPrefixedMeta(in, &effect->meta));
  uint8_t moves;
  if (!in->ReadLengthPrefixed(&effect->value) || !in->ReadLengthPrefixed(&effect->source) ||
      !in->ReadVarint(&effect->generation) || !in->ReadByte(&moves) || moves > 1) {
    return Status::Corruption("copy effect is cut short");
  }
  effect->moves = moves == 1;
  return CheckHead(effect->meta.type, effect->value);
}

// Behind its tag, up to that of the effect.
bool ReadOfHistory(ByteReader* in, OfHistory* history, uint8_t* kind) {
  uint64_t id;
  uint8_t flags;
  uint64_t ms;
  if (!in->ReadVarint(&id) || id == 0 || id >= kOwnDatabase || !in->ReadByte(&flags) ||
      flags > (kHasPast | kHasExpired) || !in->ReadVarint(&ms) || ms > INT64_MAX ||
      !in->ReadVarint(&history->previous) || !in->ReadByte(kind)) {
    return false;
  }
  history->id = static_cast<uint32_t>(id);
  history->has_past = (flags & kHasPast) != 0;
  history->has_expired = (flags & kHasExpired) != 0;
  history->ms = static_cast<int64_t>(ms);
  return *kind == static_cast<uint8_t>(EffectKind::kPut) ||
         *kind == static_cast<uint8_t>(EffectKind::kDelete);
}

Status ReadEffect(ByteReader* in, Effect* effect) {
  uint8_t kind;
  if (!in->ReadByte(&kind)) return Status::Corruption("effect is cut short");
  if (kind == kHistoryTag && !ReadOfHistory(in, &effect->history, &kind)) {
    return Status::Corruption("a change in a history is damaged");
  }
  effect->has_expiries = kind == kRemoveWithExpiries;
  effect->kind = effect->has_expiries ? EffectKind::kRemove : static_cast<EffectKind>(kind);
  if (effect->kind == EffectKind::kDatabases) {
    if (!in->ReadLengthPrefixed(&effect->value) || !in->ReadVarint(&effect->meta.revision)) {
      return Status::Corruption("databases effect is cut short");
    }
    DatabaseMap map;
    return ParseDatabaseMap(effect->value, &map);
  }
  if (!ReadRecordKey(in, effect)) return Status::Corruption("effect has a damaged key");
  switch (effect->kind) {
    case EffectKind::kPut:
      if (!in->ReadLengthPrefixed(&effect->record)) {
        return Status::Corruption("put effect is cut short");
      }
      return ParseMeta(effect->record, &effect->meta, &effect->value);
    case EffectKind::kDelete:
      if (!in->ReadVarint(&effect->meta.revision)) {
        return Status::Corruption("delete effect is cut short");
      }
      return Status::Ok();
    case EffectKind::kPatch:
      return ReadPatch(in, effect);
    case EffectKind::kMeta:
      return ReadPrefixedMeta(in, &effect->meta);
    case EffectKind::kElements:
      RETURN_IF_ERROR(ReadPrefixedMeta(in, &effect->meta));
      if (!in->ReadLengthPrefixed(&effect->value) || !in->ReadLengthPrefixed(&effect->changes)) {
        return Status::Corruption("elements effect is cut short");
      }
      RETURN_IF_ERROR(CheckHead(effect->meta.type, effect->value));
      return ForEachChange(effect->changes, [effect](const ElementChange& change) {
        if (change.trimmed > 0) return CheckTrim(effect->meta.type, change.element, change.value);
        // Needs no check: if the element isn't there, the head won't match afterwards.
        if (change.is_delete) return Status::Ok();
        if (change.expire_at_ms.has_value()) {
          return ElementsMayExpire(effect->meta.type)
                     ? Status::Ok()
                     : Status::Corruption("an element expires that can't");
        }
        return CheckElement(effect->meta.type, change.element, change.value);
      });
    case EffectKind::kCopy:
      return ReadCopy(in, effect);
    case EffectKind::kRemove:
      if (!in->ReadVarint(&effect->meta.revision) || !in->ReadVarint(&effect->meta.created)) {
        return Status::Corruption("remove effect is cut short");
      }
      return Status::Ok();
    default:
      return Status::Unsupported("effect of an unknown kind " + std::to_string(kind));
  }
}

// Takes an author, when one is next; there has to be an effect behind it.
Status ReadAuthor(ByteReader* in, Author* author) {
  if (in->rest().front() != kAuthorTag) return Status::Ok();
  uint8_t tag;
  if (!in->ReadByte(&tag) || !in->ReadVarint(&author->node) || !in->ReadVarint(&author->client) ||
      in->empty()) {
    return Status::Corruption("author is cut short");
  }
  return Status::Ok();
}

// Takes a part, when one is next. `needs` may be null: then it is skipped.
Status ReadPart(ByteReader* in, std::vector<Place>* needs, bool* is_part) {
  *is_part = in->rest().front() == kPartTag;
  if (!*is_part) return Status::Ok();
  uint8_t tag;
  uint64_t count;
  if (!in->ReadByte(&tag) || !in->ReadVarint(&count) || count == 0 || count > in->rest().size()) {
    return Status::Corruption("a part of a transaction is damaged");
  }
  if (needs == nullptr) {
    return in->SkipVarints(3 * count) ? Status::Ok()
                                      : Status::Corruption("a part of a transaction is cut short");
  }
  needs->clear();
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t partition;
    Place place;
    if (!in->ReadVarint(&partition) || partition / 2 > UINT32_MAX || !in->ReadVarint(&place.term) ||
        !in->ReadVarint(&place.index)) {
      return Status::Corruption("a part of a transaction is cut short");
    }
    place.partition = static_cast<uint32_t>(partition / 2);
    place.joined = partition % 2 == 1;
    needs->push_back(place);
  }
  return Status::Ok();
}

// REQUIRES: a note is next.
[[gnu::always_inline]] inline Status ReadNote(ByteReader* in, Note* note) {
  const std::string_view from = in->rest();
  uint8_t tag;
  uint8_t kind;
  if (!in->ReadByte(&tag) || !in->ReadFixed64(&note->origin) || !in->ReadVarint(&note->number) ||
      !in->ReadByte(&kind) || !in->ReadLengthPrefixed(&note->replies)) {
    return Status::Corruption("a note is cut short");
  }
  std::string_view reply;
  for (ByteReader replies(note->replies); !replies.empty();) {
    if (!replies.ReadLengthPrefixed(&reply)) return Status::Corruption("a note is damaged");
  }
  note->is_asked_for = tag == kAskedNoteTag;
  note->record = from.substr(0, from.size() - in->rest().size());
  note->kind = static_cast<NoteKind>(kind);
  switch (note->kind) {
    case NoteKind::kReplies:
    case NoteKind::kDigest:
    case NoteKind::kApplied:
    case NoteKind::kInMemory:
    case NoteKind::kRecalled:
    case NoteKind::kMessages:
      return Status::Ok();
  }
  return Status::Unsupported("note of an unknown kind " + std::to_string(kind));
}

using VisitPart = std::function<Status(size_t offset, const std::vector<Place>& needs)>;

// Each of the three may be null.
Status Read(std::string_view payload, const std::function<Status(const Effect&)>* visit_effect,
            const VisitPart* visit_part, const SeeNote* see_note = nullptr) {
  ByteReader in(payload);
  uint8_t format;
  if (!in.ReadByte(&format)) return Status::Corruption("empty payload");
  if (format != kPayloadFormat && format != kFormatWithParts) {
    return Status::Unsupported("payload of a newer format");
  }
  Author author;
  std::vector<Place> needs;
  while (!in.empty()) {
    if (format == kFormatWithParts) {
      const size_t offset = payload.size() - in.rest().size();
      bool is_part;
      RETURN_IF_ERROR(ReadPart(&in, visit_part == nullptr ? nullptr : &needs, &is_part));
      if (is_part) {
        if (visit_part != nullptr) RETURN_IF_ERROR((*visit_part)(offset, needs));
        continue;
      }
    }
    if (in.rest().front() == kNoteTag || in.rest().front() == kAskedNoteTag) {
      Note note;
      RETURN_IF_ERROR(ReadNote(&in, &note));
      if (see_note != nullptr) (*see_note)(note);
      continue;
    }
    RETURN_IF_ERROR(ReadAuthor(&in, &author));
    Effect effect;
    effect.author = author;
    RETURN_IF_ERROR(ReadEffect(&in, &effect));
    if (visit_effect != nullptr) RETURN_IF_ERROR((*visit_effect)(effect));
  }
  return Status::Ok();
}

}  // namespace

void AppendPayloadHeader(std::string* payload) { payload->push_back(kPayloadFormat); }

void AppendEffect(std::string* payload, const Effect& effect) {
  if (effect.kind == EffectKind::kDatabases) {
    payload->push_back(TagOf(effect));
    AppendLengthPrefixed(payload, effect.value);
    AppendVarint(payload, effect.meta.revision);
    return;
  }
  AppendTagAndKey(payload, effect);
  switch (effect.kind) {
    case EffectKind::kPut:
      AppendPrefixedMeta(payload, effect.meta, effect.value.size());
      payload->append(effect.value);
      break;
    case EffectKind::kDelete:
      AppendVarint(payload, effect.meta.revision);
      break;
    case EffectKind::kPatch:
      AppendPrefixedMeta(payload, effect.meta);
      AppendVarint(payload, effect.offset);
      AppendVarint(payload, effect.new_size);
      AppendLengthPrefixed(payload, effect.value);
      break;
    case EffectKind::kMeta:
      AppendPrefixedMeta(payload, effect.meta);
      break;
    case EffectKind::kElements:
      AppendPrefixedMeta(payload, effect.meta);
      AppendLengthPrefixed(payload, effect.value);
      AppendLengthPrefixed(payload, effect.changes);
      break;
    case EffectKind::kRemove:
      AppendVarint(payload, effect.meta.revision);
      AppendVarint(payload, effect.meta.created);
      break;
    case EffectKind::kCopy:
      AppendPrefixedMeta(payload, effect.meta);
      AppendLengthPrefixed(payload, effect.value);
      AppendLengthPrefixed(payload, effect.source);
      AppendVarint(payload, effect.generation);
      payload->push_back(effect.moves ? 1 : 0);
      break;
    case EffectKind::kDatabases:
      break;
  }
}

void AppendPutHead(std::string* payload, const Effect& effect) {
  CHECK(effect.kind == EffectKind::kPut);
  AppendTagAndKey(payload, effect);
  AppendPrefixedMeta(payload, effect.meta, effect.value.size());
}

void AppendWithAuthor(std::string* payload, const Effect& effect, Author* last) {
  if (payload->empty()) AppendPayloadHeader(payload);
  if (effect.author != *last) AppendAuthor(payload, effect.author);
  *last = effect.author;
  AppendEffect(payload, effect);
}

void AppendAuthor(std::string* payload, const Author& author) {
  payload->push_back(kAuthorTag);
  AppendVarint(payload, author.node);
  AppendVarint(payload, author.client);
}

Status ForEachEffect(std::string_view payload, const std::function<Status(const Effect&)>& visit) {
  return Read(payload, &visit, nullptr);
}

Status ForEachEffect(std::string_view payload, const std::function<Status(const Effect&)>& visit,
                     SeeNote see_note) {
  return Read(payload, &visit, nullptr, &see_note);
}

void AppendNote(std::string* payload, const Note& note, std::span<const std::string> replies) {
  char bytes[2 + sizeof note.origin + 2 * kMostVarintBytes];
  size_t length = 0;
  for (const std::string& reply : replies) {
    length += static_cast<size_t>(PutVarint(bytes, reply.size()) - bytes) + reply.size();
  }
  char* at = bytes;
  *at++ = note.is_asked_for ? kAskedNoteTag : kNoteTag;
  std::memcpy(at, &note.origin, sizeof note.origin);
  at = PutVarint(at + sizeof note.origin, note.number);
  *at++ = static_cast<char>(note.kind);
  AppendUpTo(payload, bytes, PutVarint(at, length));
  for (const std::string& reply : replies) AppendLengthPrefixed(payload, reply);
}

Note NoteIn(std::string_view record) {
  ByteReader in(record);
  Note note;
  CHECK(ReadNote(&in, &note).ok());
  return note;
}

std::vector<std::string> RepliesOf(std::string_view replies) {
  std::vector<std::string> all;
  for (ByteReader in(replies); !in.empty();) {
    std::string_view reply;
    CHECK(in.ReadLengthPrefixed(&reply));
    all.emplace_back(reply);
  }
  return all;
}

Needs::Needs(std::vector<Place> all) : places(std::move(all)), bytes(EncodePart(places)) {}

void InsertPart(std::string* payload, size_t begin, size_t place, const Needs& needs) {
  CHECK(begin < place && place <= payload->size() && !needs.places.empty());
  (*payload)[begin] = kFormatWithParts;
  payload->insert(place, needs.bytes);
}

Status ForEachPart(std::string_view payload, const VisitPart& visit) {
  return HasParts(payload) ? Read(payload, nullptr, &visit) : Status::Ok();
}

Result<uint64_t> RevisionOf(std::string_view payload) {
  uint64_t revision = 0;
  RETURN_IF_ERROR(ForEachEffect(payload, [&revision](const Effect& effect) {
    revision = std::max(revision, effect.meta.revision);
    return Status::Ok();
  }));
  return revision;
}

}  // namespace holdfast::data
