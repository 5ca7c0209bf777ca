#include "train/strategy/stage_state.h"

#include <algorithm>
#include <cmath>

namespace tideline::train {
namespace {

constexpr std::size_t kCounts = 5;  // u64 before the arrays, and the number of steps

bool are_finite(std::span<const float> numbers) {
  return std::all_of(numbers.begin(), numbers.end(), [](float number) { return std::isfinite(number); });
}

}  // namespace

StageStates::StageStates(std::vector<BlockForm> forms, std::size_t parameters, std::size_t moments)
    : forms_(std::move(forms)),
      parameters_(parameters),
      first_(moments > 0 ? parameters : 0, 0.0F),
      second_(moments > 1 ? parameters : 0, 0.0F) {}

std::vector<std::byte> StageStates::write(BlockRange range, std::span<const float> model) const {
  const auto parts = parameters_of(forms_, range);
  StateWriter to;
  to.floats(gather(model.first(parameters_), parts));
  to.number(steps_);
  to.floats(first_.empty() ? std::vector<float>() : gather(first_, parts));
  to.floats(second_.empty() ? std::vector<float>() : gather(second_, parts));
  to.floats(gather(model.subspan(parameters_), buffers_of(forms_, range)));
  return to.take();
}

std::uint64_t StageStates::bytes(BlockRange range) const {
  const std::size_t arrays = 1 + (first_.empty() ? 0 : 1) + (second_.empty() ? 0 : 1);
  const std::size_t numbers = arrays * count_of(parameters_of(forms_, range)) + count_of(buffers_of(forms_, range));
  return kCounts * sizeof(std::uint64_t) + numbers * sizeof(float);
}

Result<StageState> StageStates::read(BlockRange range, std::span<const std::byte> bytes) const {
  const std::size_t count = count_of(parameters_of(forms_, range));
  StageState state{.parameters = std::vector<float>(count),
                   .first = std::vector<float>(first_.empty() ? 0 : count),
                   .second = std::vector<float>(second_.empty() ? 0 : count),
                   .buffers = std::vector<float>(count_of(buffers_of(forms_, range)))};
  StateReader from(bytes);
  TIDELINE_CHECK_OK(from.floats(state.parameters));
  TIDELINE_TRY(state.steps, from.number());
  TIDELINE_CHECK_OK(from.floats(state.first));
  TIDELINE_CHECK_OK(from.floats(state.second));
  TIDELINE_CHECK_OK(from.floats(state.buffers));
  TIDELINE_CHECK_OK(from.finish());
  for (const auto* numbers : {&state.parameters, &state.first, &state.second, &state.buffers})
    if (!are_finite(*numbers)) return Error{ErrorCode::kCorrupt, "a stage has weights that are not finite"};
  return state;
}

void StageStates::put(BlockRange range, const StageState& state, std::span<float> model) {
  const auto parts = parameters_of(forms_, range);
  scatter(state.parameters, parts, model.first(parameters_));
  if (!first_.empty()) scatter(state.first, parts, first_);
  if (!second_.empty()) scatter(state.second, parts, second_);
  scatter(state.buffers, buffers_of(forms_, range), model.subspan(parameters_));
  steps_ = state.steps;
}

void StageStates::save(StateWriter& to) const {
  to.number(steps_);
  to.floats(first_);
  to.floats(second_);
}

Status StageStates::load(StateReader& from) {
  TIDELINE_TRY(steps_, from.number());
  TIDELINE_CHECK_OK(from.floats(first_));
  return from.floats(second_);
}

}  // namespace tideline::train
