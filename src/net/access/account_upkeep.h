// Upkeep: keeps the certificates of an account and its machines renewed, on a thread of its own, while a service runs. If the
// account has invited machines, one of its processes at a time runs their issuer. If it has joined, its certificate renews also
// while nobody connects. Both may begin after the service has started.
#pragma once

#include <memory>

#include "core/base/cancel.h"
#include "core/platform/thread_pool.h"
#include "net/access/node_access.h"

namespace tideline::authority {
class RunningIssuer;
}

namespace tideline::account {

class Upkeep {
 public:
  // Does nothing if `access` has a trust folder.
  explicit Upkeep(const NodeAccess& access);
  ~Upkeep();
  Upkeep(const Upkeep&) = delete;
  Upkeep& operator=(const Upkeep&) = delete;

 private:
  Status poll();

  const CancelToken stop_;
  // Of the pool's thread:
  std::shared_ptr<trust::Credentials> joined_;
  std::unique_ptr<authority::RunningIssuer> issuer_;
  ThreadPool pool_{1};  // last: its job uses the members above
};

}  // namespace tideline::account
