// A line of JSON as a model signature, and the bytes after it as that model's outputs. What is accepted reads back equal, and
// every result of it can be written as an event.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "runtime/events/make_event.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const std::size_t line = std::min(text.find('\n'), text.size());
  const auto signature = parse_signature(text.substr(0, line));
  if (!signature) return 0;
  const auto again = parse_signature(write_signature(*signature));
  if (!again || write_signature(*again) != write_signature(*signature)) std::abort();

  const std::string_view rest = text.substr(std::min(line + 1, text.size()));
  InferResponse response;
  for (const ModelSignature::Output& output : signature->endings.front()) {
    if (response.outputs.size() == 4) break;
    Tensor& tensor = response.outputs.emplace_back();
    tensor.spec = {output.name, output.dtype, std::vector<std::int64_t>(size % 4, static_cast<std::int64_t>(rest.size() % 5))};
    tensor.data = Buffer::copy_of(std::as_bytes(std::span(rest)));
  }
  InferRequest request;
  request.frame.snapshot = std::make_shared<const std::string>(rest);
  const answers::Event event = make_event({.task = "door", .signature = *signature}, request, response, Millis(1), "1-0", true);
  if (event.line.find('\n') != std::string::npos) std::abort();
  return 0;
}
