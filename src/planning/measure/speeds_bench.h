// Measures what a machine's cores make of a model: a lone request on all of them, and one request on each
// (docs/internals/cores.md).
#pragma once

#include <functional>
#include <vector>

#include "planning/measure/measure.h"

namespace tideline {

// In milliseconds, of each run.
struct RunSamples {
  std::vector<double> wall;
  std::vector<double> on_core;  // without the time that other threads had its core
  std::vector<double> computed;
};

// Runs the network on `workers` at once, each with `threads`, and returns the samples of each worker.
using RunSampler = std::function<Result<std::vector<RunSamples>>(int workers, int threads)>;

struct CoreSupply {
  int workers = 1;
  int cores = 1;       // at most `workers`
  double granted = 1;  // by a CPU quota; at most `cores`
};

struct MeasuredSpeeds {
  CoreSpeeds speeds;
  Millis one_core{0};  // the time to which the factors refer
};

// `one_core`: the profile's time of the model without its steps.
Result<MeasuredSpeeds> speeds_of(const RunSampler& measure, const CoreSupply& supply, Millis one_core);

// Sets Profile::speeds for `options.workers`, unless the model is too quick to tell or its concurrent runs lack the memory. The
// same runs correct the times of a short profile. REQUIRES: `engine` has one thread, and `profile` is of it and of `chain`.
Status add_speeds(Engine& engine, const Model& model, const Chain& chain, const std::vector<Tensor>& sample,
                  const MeasureOptions& options, Profile& profile);

}  // namespace tideline
