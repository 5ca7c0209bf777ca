// SlowEngine: an engine as a slower host would be, for trying a cluster on one machine: a run takes a stated factor longer than
// the least that the session's runs on inputs of that size have taken here so far. So the nodes of one machine do not slow each
// other down besides: that another one had the processor or the caches for a moment is not multiplied. A session learns that
// least at its first run, which is done again and again for a moment. Everything else is the engine it is made around, which must
// outlive it.
#pragma once

#include <atomic>
#include <memory>

#include "core/base/units.h"
#include "models/engine/engine.h"
#include "node/daemon/segment_times.h"

namespace tideline {

// `load`: a further factor that may change, and outlives the engine; null: none. `times` replace the measured ones of the
// segments that they know. REQUIRES: factor >= 1.
std::unique_ptr<Engine> make_slow_engine(Engine& inner, double factor, const std::atomic<double>* load = nullptr,
                                         SegmentTimes times = nullptr);

// When something began: by the clock, and by what this thread had computed.
struct Beginning {
  SteadyTime at;
  Nanos computed;
  static Beginning now();
};
// What this thread has computed since: unlike the clock's time, without moments in which others had the processor.
Nanos computed_since(const Beginning& began);
// Waits until what began then and takes so long here would have ended on a host so much slower. kCancelled and kDeadlineExceeded
// as of a run.
Status stretch(const Beginning& began, Nanos takes, double factor, const RunOptions& options);

}  // namespace tideline
