// StripModel: a model whose first convolutions run in strips on the nodes of a cluster, each layer on all of them at once, while
// the rest runs in this process. Strips stay on their nodes from layer to layer; border lines travel by this process, which leads
// the group. For a network that is too slow for one node, on links that are fast beside the nodes. (MoDNN;
// docs/internals/tiles.md)
//
// Strips are as high as their nodes are fast: by the profiles of the cluster file for the first two pictures, and then by what
// the later ones before have taken. A picture of which a node is lost begins again on the others, and its answer names the node,
// which has strips again once it answers.
//
//   TIDELINE_TRY(const auto strips, StripModel::open(loaded, cluster, *transport, {}, control));
//   TIDELINE_TRY(const StripModel::Answer answer, strips->run(loaded.sample, deadline_in(30s), {}));
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/control.h"
#include "models/load/load.h"
#include "models/tiles/strip_picture.h"
#include "net/client/client.h"
#include "net/client/fork.h"

namespace tideline {

struct StripChoice {
  std::optional<std::uint32_t> last_block = std::nullopt;  // of the part in strips; nothing: the last one that can be cut
  std::vector<std::string> nodes = {};                     // that compute them; empty: all of the cluster
};

class StripModel {
 public:
  // Brings the steps to the nodes; one that cannot be reached is done without, unless it is the last. kUnsupported when not even
  // the first block can be cut. `loaded` and `transport` must outlive this.
  static Result<std::unique_ptr<StripModel>> open(const LoadedModel& loaded, const Cluster& cluster, Transport& transport,
                                                  const StripChoice& choice, const Control& control);
  ~StripModel();

  // What a node did for one picture.
  struct Share {
    std::string node;
    std::int64_t lines = 0;  // of the picture
    Millis busy{0};          // computing
    std::string failure;     // why it has none; empty: it could have
  };
  struct Answer {
    std::vector<Tensor> outputs;  // as of an unsplit run
    Millis latency{0};
    Millis in_strips{0};  // of it, until the last strip was back
    std::vector<Share> shares;
    Bytes border_bytes = 0;       // that nodes got of each other's lines
    std::size_t begun_again = 0;  // how often, because a node was lost
  };
  // `inputs` as of cut 0. The last failure when all nodes are lost, kDeadlineExceeded, kCancelled. From one thread at a time.
  Result<Answer> run(const std::vector<Tensor>& inputs, SteadyTime deadline, const CancelToken& cancel);

  const StripPart& part() const { return part_; }
  std::uint32_t first_block() const { return first_block_; }
  std::uint32_t last_block() const { return last_block_; }

 private:
  class Member;
  struct StepModel;
  StripModel(const LoadedModel& loaded, StripPart part, std::uint32_t first, std::uint32_t last);
  Result<std::vector<StepModel>> load_steps(const Control& control) const;
  // Asks the lost ones whether they are back, and waits for no answer.
  void look_for_lost(const CancelToken& cancel);
  // 0 for those that are lost; the last ones while little has changed.
  std::vector<double> speeds_now();
  // Takes the strips through all steps. False when a node was lost.
  Result<bool> go_through(StripPicture& strips, SteadyTime deadline, const CancelToken& cancel, Answer& answer);
  Fork<RunAnswer>::Call call_of(std::size_t step, std::size_t node, StripPicture& strips, SteadyTime deadline) const;

  const LoadedModel& loaded_;
  const StripPart part_;
  const std::uint32_t first_block_;
  const std::uint32_t last_block_;
  std::vector<std::size_t> last_readers_;  // by step: the last one that reads what it keeps
  std::unique_ptr<Session> before_;        // input steps; null: there are none
  std::unique_ptr<Session> after_;         // null: the part ends the model
  std::vector<std::unique_ptr<Member>> members_;
  std::vector<double> speeds_;             // of the last picture
  std::unique_ptr<Fork<RunAnswer>> fork_;  // last: its threads use the members
};

}  // namespace tideline
