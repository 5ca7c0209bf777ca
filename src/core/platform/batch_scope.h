// BatchScope: while one lives, its thread postpones the writes and wake-ups that it would do for each item, and does each of them
// once: at the scope's end, or at flush(). It is a scope and no argument, so that the layers between a pipeline and its
// connections and sinks need not know of it.
#pragma once

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "core/base/guard.h"

namespace tideline {

class BatchScope {
 public:
  BatchScope() : outer_(std::exchange(current(), this)) {}
  ~BatchScope() {
    flush();
    current() = outer_;
  }
  BatchScope(const BatchScope&) = delete;
  BatchScope& operator=(const BatchScope&) = delete;

  // Calls `action` on the target later, if that still exists. A target has one action. False: the caller must act now.
  template <class Target, class Action>
  static bool defer(const std::weak_ptr<Target>& target, Action action) {
    if (current() == nullptr) return false;
    std::vector<Deferred>& all = current()->deferred_;
    const auto is_same = [&](const Deferred& one) {
      return !one.target.owner_before(target) && !target.owner_before(one.target);
    };
    return std::ranges::any_of(all, is_same) || guarded("batching", [&] {
             all.push_back({target, [action](void* alive) { action(*static_cast<Target*>(alive)); }});
           });
  }

  // Before the thread waits for the effect of an action.
  static void flush() {
    if (current() == nullptr) return;
    for (const Deferred& one : std::exchange(current()->deferred_, {}))
      if (const auto alive = one.target.lock()) guarded("ending a batch", [&] { one.action(alive.get()); });
  }

 private:
  struct Deferred {
    std::weak_ptr<void> target;
    std::function<void(void*)> action;
  };
  static BatchScope*& current() {
    thread_local BatchScope* scope = nullptr;
    return scope;
  }

  BatchScope* const outer_;
  std::vector<Deferred> deferred_;
};

}  // namespace tideline
