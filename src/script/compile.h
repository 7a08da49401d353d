// Lua's compiler, such that it can't hold a core for long: some texts take it the square of their
// length, such as "a or a or a …", and no hook runs meanwhile.
#pragma once

#include <string_view>

#include "script/lua.h"

namespace holdfast::script {

// As luaL_loadbuffer. It also fails when the text has taken far more time than its size explains,
// and when the script that asks for it is ended meanwhile.
int CompileText(lua_State* lua, std::string_view text, const char* name);

}  // namespace holdfast::script
