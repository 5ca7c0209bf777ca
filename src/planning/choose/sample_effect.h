// Nodes measure a model on a synthetic sample. What depends on the values of the real one is measured on this host, and put into
// their profiles: the sizes of cuts, the sizes and errors of codecs, and the times of steps and of ops such as NonMaxSuppression.
// Thread-safe.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "models/load/load.h"
#include "planning/measure/bench.h"
#include "planning/profile/profile.h"

namespace tideline {

class SampleEffect {
 public:
  // `loaded` and `cancel` must outlive it. `answers_time`: as in CodecMeasureOptions.
  SampleEffect(const LoadedModel& loaded, Millis answers_time, const CancelToken& cancel)
      : loaded_(loaded), answers_time_(answers_time), cancel_(cancel) {}

  // Makes `profile`, which was measured with `synthetic`, one of the real sample. For a short profile only the input steps run
  // here. Each measurement is made once. kCancelled; errors of the engine.
  // REQUIRES: the profile is of the loaded model, and `synthetic` is the same in every call.
  Status apply(const std::vector<Tensor>& synthetic, Profile& profile);

 private:
  struct Timing {
    SegmentRange range;
    Millis real{0};
    Millis synthetic{0};
  };
  // Of one chain.
  struct Measured {
    std::vector<Bytes> cut_bytes;
    std::vector<Timing> timings;
    Timing whole;  // only if an op depends on values
    std::vector<CodecProfile> codecs;
  };
  Result<Measured> measure(const Chain& chain, const std::vector<Tensor>& synthetic, bool runs_model,
                           const std::vector<CodecProfile>& codecs) const;
  // `part` is a Profile or an ExitProfile, whose first block is `first` of the chain. `trunk` has the blocks before it.
  template <typename Part>
  Status apply_to(Part& part, const Chain& chain, std::uint32_t first, const Profile& trunk,
                  const std::vector<Tensor>& synthetic);

  const LoadedModel& loaded_;
  const Millis answers_time_;
  const CancelToken& cancel_;
  std::mutex mutex_;                                            // held while this host measures
  std::map<std::pair<const Chain*, bool>, Measured> measured_;  // by whether the model was run
};

}  // namespace tideline
