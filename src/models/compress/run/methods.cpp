#include "models/compress/run/methods.h"

#include <array>

#include "models/compress/bottleneck/bottleneck.h"
#include "models/compress/int8/int8.h"

namespace tideline::compression {

std::span<const Method> methods() {
  static const std::array all{int8_method(), bottleneck_method()};
  return all;
}

}  // namespace tideline::compression
