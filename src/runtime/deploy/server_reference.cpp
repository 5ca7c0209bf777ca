#include "runtime/deploy/server_reference.h"

#include <algorithm>
#include <utility>

#include "planning/plan/image_cuts.h"
#include "runtime/executors/cut_executor.h"

namespace tideline {
namespace {

// The quality of a camera's scaled frames on an exact route.
constexpr const char* kExactFrameCodec = "jpeg:95";
constexpr std::uint16_t kLowestSpareRank = 1;

Plan with_exact_frames(Plan plan) {
  std::ranges::replace_if(plan.codecs, is_image_codec, kExactFrameCodec);
  return plan;
}

}  // namespace

ServerReference::ServerReference(const LoadedModel& loaded, Plan plan, std::shared_ptr<ClusterClient> client)
    : loaded_(loaded), plan_(with_exact_frames(std::move(plan))), client_(std::move(client)) {}

void ServerReference::close() {
  closed_.cancel();
  const MutexLock lock(mutex_);
  client_.reset();
}

Result<InferResponse> ServerReference::execute(const InferRequest& request) {
  const MutexLock lock(mutex_);
  if (!client_) return Error{ErrorCode::kCancelled, "interrupted"};
  if (!std::exchange(is_installed_, false)) TIDELINE_CHECK_OK(client_->deploy(loaded_.model, loaded_.chain, plan_, closed_, {}));
  CutExecutor route(client_);
  auto response =
      route.run({.inputs = request.inputs, .timeout = request.timeout, .cancel = closed_, .spare_rank = kLowestSpareRank});
  is_installed_ = static_cast<bool>(response);
  return response;
}

}  // namespace tideline
