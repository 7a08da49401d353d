#include "script/compile.h"

#include <algorithm>
#include <cstdint>

#include "base/processors.h"
#include "script/machine.h"

namespace holdfast::script {
namespace {

constexpr size_t kTextPieceBytes = 4096;
// Of the processor, so that a busy machine refuses no text.
constexpr int64_t kCompileNs = 2'000'000'000;
constexpr int64_t kCompileNsPerByte = 500;

struct TextReader {
  std::string_view rest;
  int64_t left_ns = kCompileNs;
  int64_t began_ns = ThreadCpuNs();  // with the last piece
};

const char* ReadTextPiece(lua_State* lua, void* state, size_t* size) {
  auto* reader = static_cast<TextReader*>(state);
  reader->left_ns -= ThreadCpuNs() - reader->began_ns;
  if (reader->left_ns < 0) {
    luaL_error(lua, "the text takes too long to compile: make its expressions shorter");
  }
  // Others may run in there, and their time doesn't count. A library's own limit is for running it.
  if (Machine* machine = Machine::Of(lua); !machine->loading()) machine->Point(lua);
  const std::string_view piece = reader->rest.substr(0, kTextPieceBytes);
  reader->rest.remove_prefix(piece.size());
  const int64_t earned_ns = static_cast<int64_t>(piece.size()) * kCompileNsPerByte;
  reader->left_ns = std::min(reader->left_ns + earned_ns, kCompileNs);
  reader->began_ns = ThreadCpuNs();
  *size = piece.size();
  return piece.data();
}

}  // namespace

int CompileText(lua_State* lua, std::string_view text, const char* name) {
  if (text.size() <= kTextPieceBytes) return luaL_loadbuffer(lua, text.data(), text.size(), name);
  TextReader reader{.rest = text};
  return lua_load(lua, ReadTextPiece, &reader, name);
}

}  // namespace holdfast::script
