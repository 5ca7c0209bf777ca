// The model on servers. Each range has a chain of them: the first one is pushed to and computes, the others have copies. When one
// is lost, the next of its chains takes its place: it has every step that the coordinator was told of. Updates that only the lost
// one had are pushed again by their workers, which keep the last one; so a round ends as it would have. Another server then
// becomes the last of the chain and is given the state with the next step.
#include <algorithm>
#include <cmath>
#include <cstring>
#include <map>
#include <set>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "train/run/model_home.h"
#include "train/server/namespaces.h"
#include "train/server/range_server.h"
#include "train/server/server_calls.h"

namespace tideline::train {
namespace {

// Attempts to have the updates of a round where they are needed, in which no server was lost.
constexpr int kGatherings = 3;

class ServersHome final : public ModelHome {
 public:
  ServersHome(const Job& job, const TrainOptions& options, Crew& crew)
      : job_(job),
        options_(options),
        crew_(crew),
        ranges_(divide_model(options.size, job.servers.count)),
        servers_(job.servers.count),
        chains_(ranges_.size()),
        moved_(ranges_.size(), false),
        orders_(job.workers),
        patience_(server_patience(job)) {
    for (std::size_t range = 0; range < ranges_.size(); ++range)
      for (std::size_t k = 0; k <= job.servers.replicas; ++k) chains_[range].push_back((range + k) % servers_.size());
  }

  ~ServersHome() override {
    const SteadyTime deadline = deadline_in(limits::kConnectTimeout);
    for (Server& server : servers_)
      if (server.is_there && server.channel->send(0, wire::Goodbye{.reason = "the run is over"}, deadline))
        server.channel->connection().finish(deadline);
  }

  Status set_up() {
    if (options_.servers.size() != servers_.size())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the job has {} servers, but {} were given", servers_.size(), options_.servers.size())};
    const SteadyTime deadline = deadline_in(limits::kTrainWorkerStart);
    for (std::size_t s = 0; s < servers_.size(); ++s) {
      Server& server = servers_[s];
      server.member = {static_cast<std::uint32_t>(job_.workers + s),
                       format_member_address({options_.servers[s], options_.node_of(job_.workers + s)})};
      if (const Status called = call(server, deadline); !called)
        return with_context(called.error(), fmt::format("server {} at {}", s, server.member.address));
    }
    TIDELINE_TRY(const auto states, first_states());
    for (std::size_t range = 0; range < ranges_.size(); ++range)
      for (const std::size_t s : chains_[range]) {
        const std::span<const std::byte> piece(states[range]);
        const TrainCopy copy{.range = static_cast<std::uint32_t>(range), .version = version_, .is_step = false, .servers = {}};
        TIDELINE_CHECK_OK(send_train(*servers_[s].channel, 0, copy, {&piece, 1}, deadline));
        TIDELINE_TRY(const TrainServed served, receive<TrainServed>(s, deadline));
        // A job takes its second step only after every range has taken the first.
        if (shared_steps_ > 1 && served.age == 0)
          return Error{ErrorCode::kNotFound,
                       fmt::format("server {} has lost its part of namespace '{}'; choose another namespace, or restart "
                                   "all of its servers",
                                   s, job_.servers.name_space)};
      }
    return {};
  }

  void order(std::uint32_t worker, TrainWork work) override {
    work.servers = heads();
    orders_[worker] = work;
    crew_.work(worker, std::move(work), nullptr);
  }

  // A worker whose server was out of reach is not to blame, and what it has computed it still has.
  bool may_ask_again(const Answer& answer) const override {
    return !answer.is_lost && !answer.status && answer.status.error().code == ErrorCode::kDisconnected;
  }

  Status gather(std::vector<Answer>& answers) override {
    for (int vain = 0; vain < kGatherings;) {
      TIDELINE_TRY(const bool lost_one, find_missing(answers));
      if (lost_one) continue;
      if (missing_.empty()) return {};
      for (const Answer& answer : answers)
        if (!answer.status && is_other_version(answer.status.error())) return answer.status;
      ++vain;
      ask_again(answers);
    }
    // Whoever cannot reach what everybody else can, or says that it has sent what nobody has.
    for (Answer& answer : answers)
      if (missing_.contains(answer.worker) && answer.status)
        answer.status = Error{ErrorCode::kInvalidArgument, "its update did not reach the servers"};
    return {};
  }

  Result<std::uint64_t> apply(std::uint64_t round, std::vector<Answer>& answers,
                              std::span<const TrainApply::Share> all_shares) override {
    std::vector<TrainApply::Share> shares(all_shares.begin(), all_shares.end());
    std::uint64_t oldest = 0;
    // An asynchronous update may have waited for its turn while a server was lost.
    bool may_move = std::none_of(shares.begin(), shares.end(),
                                 [&](const TrainApply::Share& share) { return unconfirmed_.contains(share.worker); });
    while (true) {
      if (std::exchange(may_move, true)) {
        const auto is_done = move_ranges(round, shares, oldest);
        if (!is_done && std::none_of(moved_.begin(), moved_.end(), [](bool moved) { return moved; })) return is_done.error();
        if (!is_done) return half_moved(is_done.error().message);
        if (*is_done) break;
      }
      // The next of the chain may lack what only the lost one had. Who is gone too counts for the ranges that have moved already.
      TIDELINE_CHECK_OK(gather(answers));
      std::erase_if(shares, [&](const TrainApply::Share& share) {
        return std::none_of(answers.begin(), answers.end(),
                            [&](const Answer& answer) { return answer.worker == share.worker && answer.status; });
      });
      // What has moved the other ranges is nowhere any more: these take the step by nothing.
      if (shares.empty()) {
        shares.assign(all_shares.begin(), all_shares.end());
        for (TrainApply::Share& share : shares) share.part = 0;
      }
    }
    moved_.assign(ranges_.size(), false);
    ++version_;
    return oldest;
  }

  Status read(std::vector<float>& model) override {
    model.resize(options_.size.all());
    return pull(TrainFetch::What::kModel, [&](std::size_t range, std::span<const std::byte> bytes) -> Status {
      if (bytes.size() != ranges_[range].size.all() * sizeof(float))
        return Error{ErrorCode::kCorrupt, "a server sent the wrong range of the model"};
      std::memcpy(model.data() + ranges_[range].first, bytes.data(), bytes.size());
      return {};
    });
  }

  Status save(StateWriter& to) override {
    return pull(TrainFetch::What::kState, [&](std::size_t, std::span<const std::byte> bytes) -> Status {
      to.number(bytes.size());
      to.raw(bytes);
      return {};
    });
  }

  std::vector<std::uint64_t> bytes_by_server() const override {
    std::vector<std::uint64_t> bytes;
    for (const Server& server : servers_) bytes.push_back(server.bytes);
    return bytes;
  }

 private:
  struct Server {
    TrainWork::Member member;
    std::unique_ptr<Channel> channel;
    bool is_there = false;
    std::uint64_t bytes = 0;  // with workers and other servers
  };

  // Unlike workers, servers are told the namespace.
  std::string job_of_servers() const {
    Job job = job_;
    job.classes.clear();
    job.output.clear();
    return write_job(job);
  }

  Status call(Server& server, SteadyTime deadline) {
    TIDELINE_TRY(const MemberAddress address, parse_member_address(server.member.address));
    TIDELINE_TRY(auto connection, connect_member(options_.transport, address, deadline));
    server.channel = std::make_unique<Channel>(std::move(connection));
    TIDELINE_CHECK_OK(greet_member(*server.channel, crew_.hello(), address, deadline));
    const std::string job = job_of_servers();
    const auto text = std::as_bytes(std::span(job));
    const TrainServe serve{.member = server.member.worker,
                           .workers = static_cast<std::uint32_t>(job_.workers),
                           .rounds = job_.rounds,
                           .ranges = static_cast<std::uint32_t>(servers_.size()),
                           .job = {text.begin(), text.end()}};
    const std::vector<std::byte> size = write_size(options_.size);
    const std::span<const std::byte> piece(size);
    TIDELINE_CHECK_OK(send_train(*server.channel, 0, serve, {&piece, 1}, deadline));
    TIDELINE_TRY(const Frame frame, server.channel->receive(deadline));
    TIDELINE_TRY(const TrainServed served, decode_train<TrainServed>(frame));
    shared_steps_ = std::max(shared_steps_, served.age);
    server.is_there = true;
    return {};
  }

  // What each range begins with.
  Result<std::vector<std::vector<std::byte>>> first_states() {
    std::vector<std::vector<std::byte>> states;
    if (options_.resume) {
      StateReader from(options_.resume->server_state);
      for (std::size_t range = 0; range < ranges_.size(); ++range) {
        TIDELINE_TRY(const std::uint64_t count, from.number());
        TIDELINE_TRY(const auto state, from.raw(count));
        StateReader head(state);
        TIDELINE_TRY(version_, head.number());
        states.emplace_back(state.begin(), state.end());
      }
      TIDELINE_CHECK_OK(from.finish());
      return states;
    }
    for (const ModelRange& range : ranges_) {
      const std::span<const float> model = std::span(options_.model).subspan(range.first, range.size.all());
      StateWriter to;
      Shard(job_, range.size, {model.begin(), model.end()}).save(to);
      states.push_back(to.take());
    }
    return states;
  }

  static Error half_moved(std::string_view why) {
    return {ErrorCode::kDisconnected,
            fmt::format("a part of the model has taken a step that the others cannot take: {}; resume from a checkpoint", why)};
  }

  std::vector<TrainWork::Member> heads() const {
    std::vector<TrainWork::Member> heads;
    for (const auto& chain : chains_) heads.push_back(chain.empty() ? TrainWork::Member{} : servers_[chain.front()].member);
    return heads;
  }

  // Whatever the reason: it is asked no more, and ends when it sees that.
  void lose(std::size_t s, std::string_view why) {
    Server& server = servers_[s];
    if (!std::exchange(server.is_there, false)) return;
    server.channel->shutdown();
    for (auto& chain : chains_) std::erase(chain, s);
    for (std::uint32_t worker = 0; worker < job_.workers; ++worker) unconfirmed_.insert(worker);
    crew_.tell(fmt::format("server {} is lost: {}", s, why));
  }

  // Chains as long as they should be, as far as there are servers.
  void fill_chains() {
    for (std::size_t range = 0; range < chains_.size(); ++range) {
      auto& chain = chains_[range];
      for (std::size_t k = 0; k < servers_.size() && chain.size() <= job_.servers.replicas; ++k) {
        const std::size_t s = (range + k) % servers_.size();
        if (servers_[s].is_there && std::find(chain.begin(), chain.end(), s) == chain.end()) chain.push_back(s);
      }
    }
  }

  Status check_chains() const {
    for (std::size_t range = 0; range < chains_.size(); ++range)
      if (chains_[range].empty())
        return Error{ErrorCode::kDisconnected, fmt::format("range {} of the model is lost with all {} servers that had "
                                                           "it; set more replicas, or resume from a checkpoint",
                                                           range, job_.servers.replicas + 1)};
    return {};
  }

  template <class Message>
  Result<Message> receive(std::size_t s, SteadyTime deadline) {
    TIDELINE_TRY(const Frame frame, servers_[s].channel->receive(deadline));
    return decode_train<Message>(frame);
  }

  // Asks the first server of each range for which `make` has a question, all at once, and gives the answers to `take`. Whether
  // all have answered; who has not is lost. An ERROR of a server ends it.
  template <class Make, class Take>
  Result<bool> ask_heads(const Make& make, const Take& take, std::chrono::nanoseconds patience) {
    TIDELINE_CHECK_OK(check_chains());
    const SteadyTime deadline = deadline_in(patience);
    std::vector<std::pair<std::size_t, std::size_t>> asked;  // range and server
    for (std::size_t range = 0; range < ranges_.size(); ++range) {
      const auto question = make(range);
      if (!question) continue;
      const std::size_t s = chains_[range].front();
      asked.emplace_back(range, s);
      if (const Status sent = send_train(*servers_[s].channel, range, *question, {}, deadline); !sent) {
        lose(s, sent.error().message);
        TIDELINE_CHECK_OK(check_chains());
      }
    }
    bool have_all = true;
    Status refused;
    for (const auto& [range, s] : asked) {
      if (!servers_[s].is_there) {
        have_all = false;
        continue;
      }
      const auto frame = servers_[s].channel->receive(deadline);
      const Status taken = frame ? take(range, s, *frame) : Status(frame.error());
      if (taken) continue;
      if (frame && !servers_[s].channel->connection().ended() && !servers_[s].channel->owes_payload()) {
        refused = taken;
        continue;
      }
      lose(s, taken.error().message);
      have_all = false;
    }
    TIDELINE_CHECK_OK(refused);
    TIDELINE_CHECK_OK(check_chains());
    return have_all;
  }

  // Who of them has no update where it is needed (missing_), and how long the updates are. Whether a server was lost meanwhile.
  Result<bool> find_missing(std::vector<Answer>& answers) {
    struct Found {
      std::size_t places = 0;  // ranges that have it
      double square = 0;       // of its length there
    };
    std::map<std::uint32_t, Found> found;
    std::size_t needed = 0;
    const auto question = [&](std::size_t range) -> std::optional<TrainApply> {
      if (moved_[range]) return std::nullopt;
      return TrainApply{.range = static_cast<std::uint32_t>(range), .shares = {}, .servers = {}};
    };
    const auto take = [&](std::size_t range, std::size_t s, const Frame& frame) -> Status {
      TIDELINE_TRY(const TrainServed served, decode_train<TrainServed>(frame));
      servers_[s].bytes = served.sent_bytes + served.received_bytes;
      // A copy that has the step of which the lost server could not say any more that it was taken.
      moved_[range] = served.version == version_ + 1;
      if (moved_[range]) return {};
      ++needed;
      for (const TrainServed::Held& held : served.held) {
        if (held.worker >= job_.workers || held.round != orders_[held.worker].round) continue;
        ++found[held.worker].places;
        found[held.worker].square += held.norm * held.norm;
      }
      return {};
    };
    TIDELINE_TRY(const bool have_all, ask_heads(question, take, patience_));
    if (!have_all) return true;
    missing_.clear();
    for (Answer& answer : answers) {
      unconfirmed_.erase(answer.worker);
      if (!answer.status && !may_ask_again(answer)) continue;  // judged already
      if (!answer.status || found[answer.worker].places < needed)
        missing_.insert(answer.worker);
      else if (needed == ranges_.size())
        answer.norm = std::sqrt(found[answer.worker].square);
    }
    return false;
  }

  // Those that are missing send what they have computed once more, to whoever needs it now.
  void ask_again(std::vector<Answer>& answers) {
    std::set<std::uint32_t> pending;  // what others say meanwhile waits for whoever has asked them
    for (const Answer& answer : answers) {
      if (!missing_.contains(answer.worker) || !crew_.is_alive(answer.worker) || crew_.is_busy(answer.worker)) continue;
      TrainWork& work = orders_[answer.worker];
      ++work.attempt;
      work.servers = heads();
      crew_.work(answer.worker, work, nullptr);
      pending.insert(answer.worker);
    }
    const SteadyTime deadline = deadline_in(std::chrono::duration_cast<std::chrono::nanoseconds>(job_.deadlines.patience));
    std::erase_if(answers, [&](Answer& answer) {
      if (!pending.contains(answer.worker)) return !crew_.is_alive(answer.worker);
      auto again = crew_.next_of(answer.worker, deadline);
      if (!again || again->is_lost) return true;
      answer = std::move(*again);
      return false;
    });
  }

  // Whether all ranges have moved; else a server was lost. `oldest`: age.
  Result<bool> move_ranges(std::uint64_t round, std::span<const TrainApply::Share> shares, std::uint64_t& oldest) {
    fill_chains();
    std::vector<std::uint32_t> unreached;
    const auto question = [&](std::size_t range) -> std::optional<TrainApply> {
      if (moved_[range]) return std::nullopt;
      TrainApply apply{.range = static_cast<std::uint32_t>(range),
                       .version = version_,
                       .round = round,
                       .shares = {shares.begin(), shares.end()},
                       .servers = {}};
      for (std::size_t k = 1; k < chains_[range].size(); ++k) apply.servers.push_back(servers_[chains_[range][k]].member);
      return apply;
    };
    const auto take = [&](std::size_t range, std::size_t s, const Frame& frame) -> Status {
      TIDELINE_TRY(const TrainServed served, decode_train<TrainServed>(frame));
      servers_[s].bytes = served.sent_bytes + served.received_bytes;
      moved_[range] = true;
      oldest = std::max(oldest, served.age);
      if (served.lost > 0) unreached.push_back(served.lost);
      return {};
    };
    // The first of a chain waits for the others, and says who of them does not answer; for each of its ranges in turn.
    std::vector<std::size_t> headed(servers_.size());
    for (const auto& chain : chains_)
      if (!chain.empty()) ++headed[chain.front()];
    const auto in_turn = static_cast<std::int64_t>(*std::max_element(headed.begin(), headed.end()));
    const auto links = static_cast<std::int64_t>(job_.servers.replicas);
    TIDELINE_TRY(const bool have_all, ask_heads(question, take, patience_ * (1 + links * in_turn)));
    // A server that others cannot reach has no copies that count.
    for (const std::uint32_t member : unreached)
      if (member >= job_.workers && member - job_.workers < servers_.size())
        lose(member - job_.workers, "another server cannot reach it");
    TIDELINE_CHECK_OK(check_chains());
    return have_all;
  }

  // Of every range, in their order.
  template <class Take>
  Status pull(TrainFetch::What what, const Take& take) {
    std::vector<std::optional<std::vector<std::byte>>> parts(ranges_.size());
    const auto question = [&](std::size_t range) -> std::optional<TrainPull> {
      if (parts[range]) return std::nullopt;
      return TrainPull{.range = static_cast<std::uint32_t>(range), .what = what};
    };
    const auto keep = [&](std::size_t range, std::size_t s, const Frame& frame) -> Status {
      TIDELINE_TRY([[maybe_unused]] const auto head, decode_train<TrainRange>(frame));
      std::vector<std::byte> bytes(static_cast<std::size_t>(frame.header.payload_bytes));
      const std::span<std::byte> piece(bytes);
      if (!piece.empty()) TIDELINE_CHECK_OK(servers_[s].channel->receive_payload(frame, {&piece, 1}, deadline_in(patience_)));
      parts[range] = std::move(bytes);
      return {};
    };
    for (bool have_all = false; !have_all;) {
      TIDELINE_TRY(have_all, ask_heads(question, keep, patience_));
    }
    for (std::size_t range = 0; range < parts.size(); ++range) TIDELINE_CHECK_OK(take(range, *parts[range]));
    return {};
  }

  const Job& job_;
  const TrainOptions& options_;
  Crew& crew_;
  const std::vector<ModelRange> ranges_;
  std::vector<Server> servers_;
  std::vector<std::vector<std::size_t>> chains_;  // of each range: servers, the first one computes
  std::uint64_t version_ = 0;                     // of all ranges, between two steps
  std::uint64_t shared_steps_ = 0;                // the highest SharedRange::steps when this job joined
  std::vector<bool> moved_;                       // ranges that have taken the step under way
  std::vector<TrainWork> orders_;                 // the last one of each worker
  std::set<std::uint32_t> missing_;
  std::set<std::uint32_t> unconfirmed_;      // workers whose update was not looked for since a server was lost
  const std::chrono::nanoseconds patience_;  // for an answer that waits for no other server
};

}  // namespace

Result<std::unique_ptr<ModelHome>> make_servers_home(const Job& job, const TrainOptions& options, Crew& crew) {
  auto home = std::make_unique<ServersHome>(job, options, crew);
  TIDELINE_CHECK_OK(home->set_up());
  return std::unique_ptr<ModelHome>(std::move(home));
}

}  // namespace tideline::train
