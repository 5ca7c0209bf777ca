// A label file. Judged against themselves, accepted boxes give an average precision from 0 to 1.
#include <cstdint>
#include <cstdlib>

#include "models/evaluate/box_accuracy.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto boxes = tideline::train::parse_box_labels({reinterpret_cast<const char*>(data), size}, "a.txt");
  if (!boxes) return 0;
  tideline::train::BoxAccuracy accuracy;
  accuracy.add(*boxes, *boxes);
  for (const auto& one : accuracy.classes())
    if (!(one.ap50 >= 0 && one.ap50 <= 1) || one.matched > one.labelled) std::abort();
  return 0;
}
