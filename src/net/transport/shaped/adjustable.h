// A shaped transport whose link changes while it is in use.
#pragma once

#include <memory>

#include "net/transport/transport.h"

namespace tideline {

class AdjustableTransport : public Transport {
 public:
  // Also for connections that are open. Bytes that have left keep their time. REQUIRES: the first shape limited something.
  virtual void reshape(const LinkShape& shape) = 0;
};

// As make_shaped_transport().
std::unique_ptr<AdjustableTransport> make_adjustable_transport(Transport& inner, const LinkShape& shape);

}  // namespace tideline
