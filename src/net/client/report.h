// Where the time of requests went: made from the timings that the nodes report with each result. Values.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/tensor/tensor.h"
#include "net/client/run_line.h"
#include "net/wire/messages.h"

namespace tideline {

// One stage of one request, in the order of the route. A stage that only hands an answer back is none.
struct StageReport {
  std::string node;
  Millis queue{0};     // waiting for the engine
  Millis compute{0};   // in it
  Millis send{0};      // to the next node and its result back, without that node's own time; 0 where none is called
  Millis overhead{0};  // the rest of this node's own time
  Bytes bytes = 0;     // forward to the next node
  std::uint32_t stage = 0;
  Millis receive{0};  // of its inputs: from their header to their last byte
  Millis back{0};     // of the next node's result, the same
  Millis decode{0};   // of tensors that came in a codec
  Millis encode{0};   // of those that leave in one
  wire::StageTiming::Path path = {};
  double load = 0;  // as wire::StageTiming::load_percent, from 0 to 1
  // Its predicted time over that of the route's planned cut, if the request took another. 0: that cut runs nothing here.
  double work = 1;
};

// Where a result comes from when the whole model did not compute it for this request. Events carry it
// (runtime/gating/result_origin.h).
struct ResultOrigin {
  std::string exit = {};           // the output that computed it, also of a repeated result; empty: the model's last
  std::string gate = {};           // the cache or filter that returned it; empty: none
  bool is_repeated = false;        // it was computed for an earlier request
  std::optional<Millis> age = {};  // since that request; unknown for a stored cache without a maximum age
  std::string variant = {};        // of the model that computed it, also of a repeated result; empty: the full model
  bool is_shared = false;          // a shared cache has repeated another caller's result
  bool is_followed = false;        // it is repeated, and its boxes were moved by optical flow
};

struct RunAnswer {
  std::vector<Tensor> outputs;  // in the order of the last cut; none of an answer that is wanted elsewhere
  std::vector<StageReport> stages;
  Millis latency{0};                          // from the caller's send to the last byte of the result
  Millis inject{0};                           // of that, to and from the first node
  std::optional<wire::Receipt> receipt = {};  // of the node that keeps the answer; ClusterClient::fetch() brings it
  std::uint8_t ending = 0;                    // by which of the plan's exits it left early, from 1 on; 0: by none
  std::uint32_t plan = 0;                     // as the request had it
  std::vector<wire::CacheWord> caches = {};   // what the plan's caches have done with it
  std::vector<wire::Absent> absent = {};      // nodes that were asked on the way and have not answered
  ResultOrigin origin = {};                   // filled in by the caller, who knows the names (runtime/gating/result_origin.h)
  // Of an earlier attempt that ended after a standby had returned its result. It measures a route that requests avoid.
  std::vector<StageReport> overtaken = {};
  // The input differs from the planned size by more than a tenth, so its times say nothing about the hosts.
  bool is_other_size = false;
  std::string route = {};  // "split camera 0-3 | server 4-30", if a dispatcher chose it
};

// What the client knows of a plan's stages beforehand: by stage, the first one of the same visit of its node (itself, unless it
// goes on with an answer).
using StageRoots = std::vector<std::uint32_t>;

// `timings` as in a RESULT: the latest stage first.
std::vector<StageReport> stage_reports(std::vector<wire::StageTiming> timings, const StageRoots& roots);
// The caller's own share, around the first node.
Millis inject_time(const CallTiming& call, const std::vector<wire::StageTiming>& timings);

}  // namespace tideline
