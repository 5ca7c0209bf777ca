#include "research/compress/all_methods.h"

#include <vector>

#include "models/compress/run/methods.h"
#include "research/compress/sparse/deep_compression.h"
#include "research/compress/sparse/prune.h"
#include "research/compress/structured/fastfood.h"
#include "research/compress/structured/hash.h"
#include "research/compress/structured/q_cnn.h"
#include "research/compress/svd/svd.h"
#include "research/compress/xnor/xnor.h"

namespace tideline::compression {

std::span<const Method> all_methods() {
  static const std::vector<Method> all = [] {
    std::vector<Method> list(methods().begin(), methods().end());
    list.insert(list.end(), {prune_method(), svd_method(), deep_compression_method(), q_cnn_method(), xnor_method(),
                             hash_method(), fastfood_method()});
    return list;
  }();
  return all;
}

}  // namespace tideline::compression
