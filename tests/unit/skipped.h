// What a unit test leaves out on this machine. utils/test_runner.py counts and names these lines.
#pragma once

#include <doctest/doctest.h>

#include <cstdio>

namespace holdfast {

// Says that the running test case, or a part of it, is left out. At most once for a case,
// which then counts as skipped.
inline void NoteSkipped(const char* reason) {
  std::printf("skipped %s: %s\n", doctest::getContextOptions()->currentTest->m_name, reason);
  std::fflush(stdout);
}

}  // namespace holdfast
