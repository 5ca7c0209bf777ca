// Any text as the files of a model hub, as RF-DETR's metadata and as Python's notation of labels.
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "models/input/normalisation.h"
#include "models/output/labels.h"
#include "models/stated/hub_files.h"
#include "models/stated/python_text.h"
#include "models/stated/rfdetr_metadata.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  for (const HubFiles& hub : {parse_hub_files(text, ""), parse_hub_files("", text)})
    if (hub.preparation && !normalisation_problem(hub.preparation->mean, hub.preparation->std).empty()) std::abort();
  for (const std::string& token : parse_hub_files(R"({"architectures": ["ForCTC"]})", "", text).tokens)
    if (token.empty()) std::abort();
  (void)parse_labels(python_as_yaml(text), "names");
  (void)parse_rfdetr_metadata(text, 0);
  return 0;
}
