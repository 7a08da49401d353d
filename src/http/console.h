// The page for people, "/": one file, which gets everything else by commands (console/script.js).
#pragma once

#include "http/response.h"

namespace holdfast::http {

void AnswerConsole(Response* response);

}  // namespace holdfast::http
