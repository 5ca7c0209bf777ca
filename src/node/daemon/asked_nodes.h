// AskedNodes: a step of a stage that asks several nodes at once and joins their answers. The node calls each as any caller would,
// in the session of the stage's own caller, from a thread for each. The request waits here, no longer than the patience; a node
// without an answer is left out and named. One question at a time; others wait for their turn. Thread-safe.
//
//   TIDELINE_TRY(const auto nodes, AskedNodes::make(told, place, false));
//   TIDELINE_TRY(AskedNodes::Outcome outcome, nodes->ask(there, buffers, deadline, cancel));
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/base/mutex.h"
#include "net/client/fork.h"
#include "net/client/peer.h"
#include "net/wire/messages.h"
#include "node/daemon/next_node.h"
#include "node/daemon/stage.h"

namespace tideline {

class AskedNodes {
 public:
  // The way to a node, by the rules for the next node of a stage. Called from several threads.
  using Reach = std::function<Result<std::shared_ptr<NextNode>>(const std::string& name, const std::string& address)>;
  // The stage's, and the node's.
  struct Place {
    std::uint64_t epoch = 0;
    Reach reach;
    Bytes bytes_max = 0;                // of all answers to a question
    std::atomic<std::uint32_t>& asked;  // nodes, by all stages here; outlives this
  };
  // `has_exit`: without any answer an exit answers, so that nodes that were missing before are not waited for.
  // kInvalidArgument when the answers do not fit together; kOverloaded when they are too large, or too many nodes are asked here.
  static Result<std::unique_ptr<AskedNodes>> make(const wire::StageAsk& told, const Place& place, bool has_exit);
  ~AskedNodes() { place_.asked -= static_cast<std::uint32_t>(branches_.size()); }
  AskedNodes(const AskedNodes&) = delete;
  AskedNodes& operator=(const AskedNodes&) = delete;

  // Of the tensors that are there when all have answered.
  std::vector<std::string> names() const;
  bool is_answer() const { return told_.what == wire::StageAsk::What::kAnswer; }

  struct Outcome {
    TensorSet tensors;
    std::uint8_t ending = 0;                 // of an answer to the whole request
    std::vector<wire::StageTiming> timings;  // of the nodes' own stages
  };
  // `there` has the tensors that the branches send. A node that does not answer is added to `absent`. Without any answer there is
  // an error that says why.
  Result<Outcome> ask(TensorSet there, BufferPool& buffers, SteadyTime deadline, const CancelToken& cancel,
                      std::vector<wire::Absent>& absent);

 private:
  struct Said {
    std::vector<Tensor> tensors;
    std::uint8_t ending = 0;
    std::vector<wire::StageTiming> timings;
  };
  struct Branch {
    std::shared_ptr<NextNode> next;   // null until it was reached
    std::weak_ptr<Peer> has_program;  // the connection over which it has got its stages
  };
  // A tensor that is there then, and whose answers it is made of.
  struct Made {
    TensorSpec spec;
    struct Part {
      std::size_t branch = 0;
      std::size_t answer = 0;
      Bytes bytes = 0;
    };
    std::vector<Part> parts;
  };
  AskedNodes(const wire::StageAsk& told, const Place& place) : told_(told), place_(place), branches_(told.branches.size()) {
    place_.asked += static_cast<std::uint32_t>(branches_.size());
  }
  Status lay_out();
  // On the branch's thread.
  Result<Said> call(std::size_t branch, const TensorSet& sent, SteadyTime until, const CancelToken& cancel);
  Result<Said> run(std::size_t branch, Peer& peer, const TensorSet& sent, SteadyTime until, const CancelToken& cancel) const;
  // The tensors for that node; null: it is not asked.
  std::shared_ptr<const TensorSet> sent_to(std::size_t branch, const TensorSet& there) const;
  Outcome join(std::vector<Result<Said>>& said, BufferPool& buffers) const;

  const wire::StageAsk told_;
  const Place place_;
  std::vector<Made> made_;
  std::vector<Branch> branches_;  // each of its thread
  Mutex mutex_;
  // Last: its threads use the rest.
  std::unique_ptr<Fork<Said>> fork_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline
