// The compiler finds this file only if libtorch is missing, because .cargo/config.toml puts this folder last.
// After an #error, the compiler would continue and print 200,000 more lines.
#include <there is no libtorch in .deps/libtorch: run `make setup` first (or just cluster/setup/libtorch.sh)>
