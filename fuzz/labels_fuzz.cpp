// Any bytes as a file of labels, under each kind of name; what is accepted keeps the limits.
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/output/labels.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  for (const char* name : {"labels.txt", "labels.csv", "labels.yaml"}) {
    const auto labels = parse_labels({reinterpret_cast<const char*>(data), size}, name);
    if (!labels) continue;
    if (labels->empty() || labels->size() > limits::kLabelsMax) std::abort();
    for (const std::string& label : *labels)
      if (label.size() > limits::kLabelBytesMax || !is_utf8(label)) std::abort();
  }
  return 0;
}
