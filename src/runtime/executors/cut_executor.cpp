#include "runtime/executors/cut_executor.h"

#include <algorithm>

#include "core/tensor/lists.h"

namespace tideline {
namespace {

RunRequest run_request_of(const InferRequest& request) {
  return {.timeout = request.timeout,
          .cancel = request.cancel,
          .geometry = request.frame.geometry,
          .spare_rank = request.spare_rank,
          .quantiser = request.quantiser,
          .urgency = request.urgency};
}

class PendingCut final : public Executor::Pending {
 public:
  PendingCut(std::shared_ptr<ClusterClient> client, InferRequest request, std::unique_ptr<ClusterClient::Ticket> ticket,
             bool fetches)
      : client_(std::move(client)), request_(std::move(request)), ticket_(std::move(ticket)), fetches_(fetches) {}

  Result<InferResponse> wait() override {
    // Video cannot be sent again: its decoder has gone on.
    TIDELINE_TRY(RunAnswer answer, request_.frame.is_video ? client_->finish(*ticket_)
                                                           : client_->end_run(std::move(ticket_), views_of(*request_.inputs),
                                                                              run_request_of(request_)));
    InferResponse response(std::move(answer));
    if (response.receipt && fetches_) {
      response.finished = std::chrono::steady_clock::now();
      TIDELINE_TRY(response.outputs, client_->fetch(response, {deadline_in(request_.timeout), request_.cancel}));
    }
    return response;
  }

 private:
  const std::shared_ptr<ClusterClient> client_;
  const InferRequest request_;
  std::unique_ptr<ClusterClient::Ticket> ticket_;  // destroyed before the client
  const bool fetches_;
};

}  // namespace

ClusterClient::Progress push_progress(const Control& control) {
  return [&control](const std::string& node, Bytes done, Bytes total) {
    control.report({"Pushing segments", static_cast<std::size_t>(100 * done / std::max<Bytes>(1, total)), 100, node});
  };
}

Result<std::unique_ptr<Executor::Pending>> CutExecutor::start(const InferRequest& request) {
  TIDELINE_TRY(auto ticket, client_->begin_run(views_of(*request.inputs), run_request_of(request)));
  return std::unique_ptr<Pending>(std::make_unique<PendingCut>(client_, request, std::move(ticket), fetches_));
}

}  // namespace tideline
