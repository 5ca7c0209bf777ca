// HostedDispatch: how the dispatcher of a node uses the plans of one stream (docs/internals/dispatch.md). A value.
#pragma once

#include <cstdint>

#include "runtime/dispatch/contract.h"

namespace tideline {

struct HostedDispatch {
  // Between the frames that the task wants. START_STREAM has the interval of those that are guaranteed.
  std::uint64_t interval_us = 1;
  // The node decides on `may_drop` and `period`, since only it knows whether its source is live.
  dispatch::Contract contract = {};
  dispatch::RouteTerms first = {};
  dispatch::RouteTerms fallback = {};  // always a standby
  bool operator==(const HostedDispatch&) const = default;
};

}  // namespace tideline
