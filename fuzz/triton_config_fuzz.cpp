// Any bytes as Triton's config.pbtxt; what is accepted names a file, and what is refused has a reason.
#include <cstdint>
#include <cstdlib>

#include "control/serve/triton_config.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto config = tideline::serve::parse_triton_config({reinterpret_cast<const char*>(data), size});
  if (config ? config->model_file.empty() : config.error().message.empty()) std::abort();
  return 0;
}
