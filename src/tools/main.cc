// Compiled apart from its folder, whose objects the tests link; so it includes next to nothing.
#include "tools/run_holdfast.h"

int main(int argc, char** argv) { return holdfast::server::RunHoldfast(argc, argv); }
