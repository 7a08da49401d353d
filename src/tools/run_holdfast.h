// The program: a tool if the command line names one, else the server.
#pragma once

namespace holdfast::server {

// Returns the exit code.
int RunHoldfast(int argc, char** argv);

}  // namespace holdfast::server
