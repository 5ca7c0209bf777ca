// HostedDispatch: how the dispatcher of a node uses the plans of one stream (docs/internals/dispatch.md). A value.
#pragma once

#include <cstdint>

#include "net/wire/stream_messages.h"
#include "runtime/dispatch/contract.h"

namespace tideline {

inline constexpr std::size_t kCutNameBytesMax = 400;

// Of the segment on one side of a cut.
struct CutMemory {
  std::string node;
  Bytes weights = 0;
  Bytes activations = 0;  // of one run
  bool operator==(const CutMemory&) const = default;
};

// A further cut of the first plan, whose segments its nodes have.
struct HostedCut {
  std::string name;
  wire::StartStream plan;
  std::vector<CutMemory> memory = {};
  bool operator==(const HostedCut&) const = default;
};

struct HostedDispatch {
  // Between the frames that the task wants. START_STREAM has the interval of those that are guaranteed.
  std::uint64_t interval_us = 1;
  // The node decides on `may_drop` and `period`, since only it knows whether its source is live.
  dispatch::Contract contract = {};
  dispatch::RouteTerms first = {};
  dispatch::RouteTerms fallback = {};            // always a standby
  std::map<std::uint32_t, HostedCut> cuts = {};  // one for each of `first.cuts.others`, by its blocks
  bool operator==(const HostedDispatch&) const = default;
};

}  // namespace tideline
