#include "control/api/window_samples.h"

#include <algorithm>
#include <functional>

#include <fmt/format.h>

#include "control/api/task.h"
#include "core/platform/files.h"
#include "core/tensor/npy.h"
#include "models/signal/signal_steps.h"

namespace tideline {
namespace {

// Returns the number of windows.
Result<std::size_t> for_each_window(const Task& task, const Control& control,
                                    const std::function<Status(std::size_t, const Tensor&)>& take) {
  TIDELINE_TRY(const auto feed, task.live->start(task.loaded, {}));
  for (std::size_t count = 0;;) {
    TIDELINE_CHECK_OK(control.check());
    const FrameCounts before = feed->counts();
    if (const auto frame = feed->wait(std::chrono::steady_clock::now() + std::chrono::milliseconds(100), control.cancel)) {
      TIDELINE_CHECK_OK(take(count++, frame->values.front()));
    } else if (before.ended) {
      if (count > 0 && !(before.readings && !before.why.empty())) return count;
      return Error{ErrorCode::kInvalidArgument, before.why.empty() ? "the input fills no window of the model" : before.why};
    }
  }
}

}  // namespace

Result<std::size_t> write_window_samples(const ModelArguments& model, std::size_t most, const std::string& folder,
                                         const TaskCaller& caller) {
  TIDELINE_TRY(const auto task, load_task({.inputs = {.model = model}}, caller));
  const Chain& chain = task->loaded.chain;
  if (!task->live || !chain.signal || task->loaded.sample.size() != 1 || chain.noise)
    return Error{ErrorCode::kUnsupported, "windows are samples only for a model with one input, and without `state` or `noise`"};
  TIDELINE_TRY(const std::size_t all, for_each_window(*task, caller.control, [](auto&&...) { return Status(); }));
  std::size_t written = 0;
  TIDELINE_CHECK_OK(for_each_window(*task, caller.control, [&](std::size_t number, const Tensor& window) -> Status {
    if (written == most || number < written * all / std::min(most, all)) return {};
    TIDELINE_TRY(const Tensor input, run_signal_steps(*chain.signal, view(window)));
    TIDELINE_TRY(const std::string bytes, write_npy(view(input)));
    return write_file_atomic(fmt::format("{}/{:08}.npy", folder, written++), bytes);
  }));
  return written;
}

}  // namespace tideline
