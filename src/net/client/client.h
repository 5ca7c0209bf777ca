// ClusterClient: deploys a plan on a cluster and runs requests through it; the calling end of the whole route.
//
// deploy() pushes to each node the segments it has not got and installs its stages; run() sends one request to the source's node
// and returns the result with where its time went; begin_run() and end_run() are its two halves. The caller reaches
// only the source's node: for the others messages are passed on along the plan's route (without a plan, the shortest one), so a
// plan depends on no node that it does not use. If the last link has an address of its own, the node's address is the caller's
// way to it. A resource. run() and streams may be used from many threads, also while one deploy() is under way: a request that
// has begun ends under the plan it began with.
//
//   ClusterClient client(tcp, cluster);
//   TIDELINE_TRY(const auto report, client.deploy(model, chain, plan, cancel, {}));
//   TIDELINE_TRY(const auto answer, client.run(inputs, {.timeout = 1s}));
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/base/limits.h"
#include "core/base/mutex.h"
#include "models/model/chain.h"
#include "models/model/model.h"
#include "net/client/peer.h"
#include "net/client/report.h"
#include "net/transport/transport.h"
#include "net/wire/stream_messages.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/plan.h"
#include "planning/plan/program.h"

namespace tideline {

struct HubOrigin;

struct DeployReport {
  std::uint32_t segments = 0;
  std::uint32_t segments_pushed = 0;
  Bytes bytes_pushed = 0;
};

// What the plan's requests have of a node, by its name: parts of its engine, and of the link over which it calls the next one.
// Nodes keep to them where others have shares too; kOverloaded when together they are more than there is.
using NodeShares = std::map<std::string, wire::Share, std::less<>>;

// The clients of one account are one task to a node: its queue counts them together, and it reserves only the largest of their
// shares, on which all of them draw (docs/internals/protocol.md#shares).
struct TaskAccount {
  std::uint64_t id = 0;  // 0: the client has an account of its own
  // A coordinator's claim at that node, which fences changes of the reservation. May be empty.
  std::function<Result<std::optional<wire::FleetClaim>>(Peer&, const Patience&)> claim = {};
};

// A plan as its nodes know it. Another caller at the same source installs it without the model, where the segments are by then.
struct PlanParts {
  std::vector<wire::StartStream::Part> parts;
  StageRoots roots;
  std::vector<TensorSpec> outputs;
  std::vector<std::vector<TensorSpec>> endings;  // what may come early, by gate
  std::string variant = {};                      // as Plan has it
};

struct RunRequest {
  Nanos timeout = limits::kRequestDeadlineDefault;
  CancelToken cancel;
  std::uint32_t plan = 0;        // 0: that of deploy(); otherwise what deploy_beside() returned
  std::uint64_t geometry = 0;    // picture_geometry() of a frame that travels as video; 0: read from the inputs where needed
  std::uint16_t spare_rank = 0;  // as in wire::Run
  std::uint8_t quantiser = 0;    // the same
  wire::Urgency urgency = {};    // the same
};

// Tensors that stay on the node of a plan with one segment, from one request to a later one by another plan of the same client.
struct Staying {
  std::uint16_t inputs = 0;  // the last ones: a request brings a wire::KeptInput in place of each
  // The number of outputs that come home, from the first on. The others stay, and RunAnswer::receipt names them. 0: all come.
  std::uint16_t sent = 0;
};

class ClusterClient {
 public:
  // Connects when a plan is deployed, at most `timeout` and what Peer::connect() allows for each, and waits no longer than
  // `timeout` for a node's first word. `transport` must outlive the client. `on_behalf_of`: as in PeerOptions, for a node that
  // runs a caller's stream.
  ClusterClient(Transport& transport, const Cluster& cluster, Nanos timeout = limits::kRequestDeadlineDefault,
                std::string on_behalf_of = {}, TaskAccount account = {});
  ~ClusterClient();

  // May be empty.
  using Progress = std::function<void(const std::string& node, Bytes done, Bytes total)>;
  // The plan before stays until its last request has ended, and is then forgotten by the nodes. Where both do not fit into a
  // node's memory, the old one goes first; it is put back if the new one does not fit alone either. If a share was
  // refused, the old plan then keeps no larger shares than the new one has asked for.
  // By `exits` requests may leave early: an answer then says by which, and has that one's outputs.
  // `sent`: of an answer that a node keeps so many tensors, the first ones, come home all the same, and fetch() brings the
  // others. REQUIRES: less than there are, and no output steps.
  Result<DeployReport> deploy(const Model& model, const Chain& chain, const Plan& plan, const CancelToken& cancel,
                              const Progress& progress, const NodeShares& shares = {}, const std::vector<GatedExit>& exits = {},
                              const std::vector<GatedCache>& caches = {}, std::uint16_t sent = 0);
  // Gives the deployed plan other shares, with one message to each node. False: it has to be deployed again, because a node has
  // lost it. After a refusal it keeps no more than before, and no more than `shares`.
  Result<bool> reserve(const NodeShares& shares, const CancelToken& cancel);
  // For a client whose successor was refused these shares: it keeps no more than those.
  // Takes about a second at most.
  void yield_shares(const NodeShares& successor);
  // For a client that has been replaced: frees its shares now, and not after its last request. Takes about a second at most.
  // `may_get_requests`: frames may still be waiting for it. Otherwise an idle client does nothing, since it is about to end.
  void release_shares(bool may_get_requests = false);
  // A plan beside that of deploy(), for requests that ask for it; until the next deploy(). Returns 1, 2 and so on. Segments that
  // plans have in common are pushed and loaded once. kOverloaded when a node takes no more.
  // REQUIRES: without output steps where something stays.
  Result<std::uint32_t> deploy_beside(const Model& model, const Chain& chain, const Plan& plan, const CancelToken& cancel,
                                      const Progress& progress, DeployReport& report, const Staying& staying = {},
                                      const NodeShares& shares = {});
  // Only the first half: the segments are on the nodes, and nothing is installed. kUnsupported when the answer goes nowhere.
  Result<PlanParts> push(const Model& model, const Chain& chain, const Plan& plan, const CancelToken& cancel,
                         const NodeShares& shares = {}, const std::vector<GatedExit>& exits = {},
                         const std::vector<GatedCache>& caches = {}, const Staying& staying = {});
  // Only the second: kNotFound when a node has no such segment any more.
  Status deploy(const PlanParts& plan, const CancelToken& cancel);
  Result<std::uint32_t> deploy_beside(const PlanParts& plan, const CancelToken& cancel);
  // Stages for that node alone, beside its plans, which others call; later plans of this client take their place.
  Status install_at(std::size_t node, const std::vector<wire::ProgramStage>& stages, const Patience& patience);
  // `inputs` in the order of cut 0. kInvalidArgument unless a plan is deployed and they fit it; kCorrupt when the result is not
  // what the plan ends with. A plan that a node has lost, because it was started anew or this caller was silent for long, is
  // installed again.
  Result<RunAnswer> run(const std::vector<TensorView>& inputs, const RunRequest& request);

  // The outputs of an answer that another node keeps, soon after its request and by the plan that is deployed. kNotFound when
  // they have made room for others; kInvalidArgument without a receipt.
  Result<std::vector<Tensor>> fetch(const RunAnswer& answer, const Patience& patience);

  // A request under way. The client must outlive it.
  class Ticket;
  // The first part of run(): sends as soon as the source's node has room. The inputs may go when it has returned.
  Result<std::unique_ptr<Ticket>> start(const std::vector<TensorView>& inputs, const RunRequest& request);
  // The second: the answer, once per ticket, whatever happens. After kNotFound the plan is there again for later requests.
  Result<RunAnswer> finish(Ticket& ticket);

  // run() in two steps. Unlike start() and finish() they send the request again where it was not computed, because a connection
  // had ended or a node had lost the plan; so the inputs must stay until end_run() returns.
  Result<std::unique_ptr<Ticket>> begin_run(const std::vector<TensorView>& inputs, const RunRequest& request);
  Result<RunAnswer> end_run(std::unique_ptr<Ticket> ticket, const std::vector<TensorView>& inputs, const RunRequest& request);

  // Where the node before it reaches the node at the end of a link.
  Address address_over(const Link& link) const;
  // The caller's own way to node i of the cluster: its status, round-trip time and goodput.
  Result<std::shared_ptr<Peer>> peer(std::size_t node, const Patience& patience = uncancellable(kNoDeadline));
  // The status of node i, by the shortest route.
  Result<wire::NodeStatus> status(std::size_t node, const Patience& patience);
  // As Peer::watch_status(), by the same way.
  Result<wire::NodeStatus> watch_status(std::size_t node, std::chrono::milliseconds hold, const Patience& patience);
  // Models that node i measures (docs/internals/protocol.md), by the same way. Errors as of Peer.
  Result<Peer::Measured> measure(std::size_t node, const wire::MeasureModel& question, const Patience& patience);
  Result<Peer::Measured> profile(std::size_t node, const wire::GetProfile& question, const Patience& patience);
  // Brings it bytes that it has not got, as segments come. `is_direct`: at its own address, not by its route.
  // `tensors`: as for Peer::push_segment(). With an `origin`, the node is first asked to fetch that file.
  Status push(std::size_t node, const Sha256& hash, const ByteSource& bytes, const CancelToken& cancel, const Progress& progress,
              bool is_direct = false, const std::vector<ByteRange>& tensors = {}, const HubOrigin* origin = nullptr);
  // An echo of `there` bytes, answered with `back` bytes, by one end of a link of the cluster: where it begins, or over it where
  // it leads.
  Result<Peer::PingReport> ping(const Link& link, bool over_it, std::uint64_t there, std::uint64_t back,
                                const Patience& patience);

 private:
  // How a node is reached: a peer, and the nodes from there on, also as their indices.
  struct Way {
    std::size_t peer = 0;
    Peer::Path via;
    std::vector<std::size_t> hops;
    std::size_t destination() const { return hops.empty() ? peer : hops.back(); }
  };
  // A plan on the nodes.
  struct Deployed {
    std::uint64_t epoch = 0;
    // By node of the cluster: what is installed there.
    struct Part {
      // The route of the plan's requests. A node keeps stages only while the node that forwarded them stays connected.
      Way way;
      std::vector<wire::ProgramStage> stages;
    };
    std::vector<Part> parts;  // in the order of their first stages
    StageRoots roots;
    std::vector<std::string> inputs;
    std::vector<TensorSpec> answer;                // as the last cut says; unknown dimensions stay open
    std::vector<TensorSpec> outputs;               // what comes home: the answer, a receipt, or nothing
    std::optional<OutputKind> answers;             // the output step that makes the answer, if there is one
    std::optional<Way> keeper;                     // to the node that keeps the answer
    std::vector<std::vector<TensorSpec>> endings;  // what may come home early, by exit
    std::string variant;                           // as Plan has it
    Bytes planned_input_bytes = 0;                 // of a model whose work depends on the size of its input; otherwise 0

    bool has_caches() const;
    // Whether the outputs are those of the ending that the answer names; they then have its names.
    Status settle(RunAnswer& came) const;
    std::size_t running = 0;     // guarded by mutex_
    std::uint64_t installs = 1;  // guarded by mutex_
    bool is_in_turn = false;     // guarded by mutex_: one thread (Turn) changes what is on the nodes
    bool retired = false;        // guarded by mutex_: a later plan has taken over
  };
  // While the result lives, a cancellation notifies connected_. It must be made and destroyed without mutex_.
  CancelToken::Watch wake_on_cancel(const Patience& patience);
  // `way`, continued over a link from its destination.
  Way extended(Way way, const Link& link) const;
  // Straight to a node that has an address of its own for us and answers there, otherwise along `route`.
  Way way_to(const Way& route, const Patience& patience);
  // Calls `call` with the peer of the way, and once more when that turns out to be dead.
  template <class Call>
  auto manage(const Way& way, const Patience& patience, Call call) -> decltype(call(std::declval<Peer&>(), way.via));
  // The same by the way to the node.
  template <class Call>
  auto reach(const Way& route, const Patience& patience, Call call)
      -> decltype(call(std::declval<Peer&>(), std::declval<const Peer::Path&>()));
  Status install(const Way& way, const wire::InstallProgram& program, const Patience& patience);
  Status install(const Deployed& deployed, const Patience& patience);
  // push(), and how many bytes were missing there. An upload resumes after a short outage.
  Result<Bytes> bring(const Way& route, const Sha256& hash, const ByteSource& bytes, const CancelToken& cancel,
                      const Progress& progress, const std::vector<ByteRange>& tensors, const HubOrigin* origin);
  // Pushes what a plan needs, and says what there is to install (prepare.cpp).
  class Preparation;
  Result<std::shared_ptr<Deployed>> prepare(const Model& model, const Chain& chain, const Plan& plan,
                                            const std::vector<GatedExit>& exits, const std::vector<GatedCache>& caches,
                                            const CancelToken& cancel, const Progress& progress, const NodeShares& shares,
                                            DeployReport& report, std::uint16_t sent = 0, const Staying& staying = {});
  Result<std::shared_ptr<Deployed>> prepare(const PlanParts& plan) const;
  Result<std::uint32_t> install_beside(const std::shared_ptr<Deployed>& next, const CancelToken& cancel);
  // Installs it, and gives later requests to it.
  Status take_over(const std::shared_ptr<Deployed>& next, const Patience& patience);
  class Turn;
  // These three are in reservation.cpp, and need the plan's turn.
  using StageShare = std::function<wire::Share(const wire::ProgramStage&)>;
  Status send_shares(std::uint64_t epoch, Deployed::Part& part, const StageShare& share, bool is_limit, const Patience& patience);
  Result<bool> change_shares(Deployed& plan, const NodeShares& shares, const Patience& patience);
  // No stage keeps more than `most`. `is_replaced`: by a plan of this session that has those shares, and must keep them.
  void limit_shares(Deployed& plan, const NodeShares& most, bool is_replaced = false);
  NodeShares shares_in(const Deployed& plan);
  Result<RunAnswer> answer_to(Ticket& ticket);
  // Installs the ticket's plan again, unless another request has done so since, or a later plan has taken over.
  Status put_back(const Ticket& ticket);
  // Forgets the plans up to and with that one on its nodes; what a node answers does not matter.
  void uninstall(const Deployed& deployed);
  // Forgets the idle retired plans before the first busy one, which uninstall() would take along.
  void uninstall_retired();
  // Counts one request less, and forgets a retired plan after its last.
  void finished(const std::shared_ptr<Deployed>& deployed);

  Transport& transport_;
  Cluster cluster_;
  const Nanos timeout_;
  const std::string on_behalf_of_;
  const TaskAccount account_;
  std::vector<Way> ways_;  // the shortest routes, by node; empty where the cluster's routes do not lead
  wire::SessionId session_;
  std::uint64_t epochs_ = 0;  // of the deploying thread
  Mutex mutex_;
  std::shared_ptr<Deployed> deployed_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<std::shared_ptr<Deployed>> beside_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<std::shared_ptr<Deployed>> retired_ TIDELINE_GUARDED_BY(mutex_);  // still installed; the oldest first
  Condition connected_;                                                         // or a plan's turn is over
  // By node, null until used; `connecting` while one thread connects and the others wait for it, each until its own deadline.
  struct Slot {
    std::shared_ptr<Peer> peer;
    bool connecting = false;
  };
  std::vector<Slot> peers_ TIDELINE_GUARDED_BY(mutex_);
  // By node: it has an address that none of its neighbours uses, and has not been silent there yet.
  std::vector<bool> has_own_address_ TIDELINE_GUARDED_BY(mutex_);
};

class ClusterClient::Ticket {
 public:
  Ticket(ClusterClient& client, std::shared_ptr<Deployed> plan, const CancelToken& cancel);
  // Cancels the request when its answer was not fetched.
  ~Ticket();
  Ticket(const Ticket&) = delete;
  Ticket& operator=(const Ticket&) = delete;

 private:
  friend class ClusterClient;
  // Where tensor `position` of the result goes, when it is what the plan ends with.
  Result<std::span<std::byte>> buffer_for(std::size_t position, const wire::WireTensor& tensor);

  ClusterClient& client_;
  const std::shared_ptr<Deployed> plan_;
  const SteadyTime began_;
  SteadyTime deadline_;
  const CancelToken cancel_;
  std::uint64_t installs_ = 0;  // of the plan, when this began
  bool may_try_again_ = false;  // the plan was missing, and is not any more
  std::shared_ptr<Peer> peer_;
  std::unique_ptr<Peer::Pending> pending_;
  RunAnswer answer_;
};

}  // namespace tideline
