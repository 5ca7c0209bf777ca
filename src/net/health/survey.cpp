#include "net/health/survey.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "core/base/error_kinds.h"
#include "core/platform/thread_pool.h"
#include "core/platform/wall_time.h"
#include "net/client/client.h"
#include "planning/cluster/routes.h"

namespace tideline {
namespace {

// Longer than limits::kConnectTimeout, so that a forwarding node can report its own timeout.
constexpr std::chrono::seconds kSurveyTimeout{5};
// A request takes two descriptors here. One over a link also takes two connections of a node that may be in service.
constexpr std::size_t kDirectRequestsAtOnce = 128;
constexpr std::size_t kForwardedRequestsAtOnce = 32;

// Records the identity that the last accepted server has proven.
class IdentityRecorder final : public Transport {
 public:
  explicit IdentityRecorder(Transport& inner) : inner_(inner) {}
  Result<std::unique_ptr<Connection>> connect(const Address& address, SteadyTime deadline, const CancelToken* cancel) override {
    auto connection = inner_.connect(address, deadline, cancel);
    if (connection && (*connection)->identity() != nullptr) identity_ = *(*connection)->identity();
    return connection;
  }
  Result<std::unique_ptr<Listener>> listen(const Address& address) override { return inner_.listen(address); }
  const std::optional<trust::Identity>& identity() const { return identity_; }

 private:
  Transport& inner_;
  std::optional<trust::Identity> identity_;
};

class Surveyor {
 public:
  Surveyor(Transport& transport, const Cluster& cluster, SurveyScope scope, const CancelToken& cancel)
      : transport_(transport),
        cluster_(cluster),
        scope_(scope),
        cancel_(cancel),
        survey_{std::vector<SurveyedNode>(cluster.nodes.size()), std::vector<SurveyedLink>(cluster.links.size())},
        is_link_done_(cluster.links.size(), false) {}

  Survey run() && {
    if (scope_ == SurveyScope::kNodes) {
      ask_directly({static_cast<std::size_t>(cluster_.source)});
      follow_links();
    }
    std::vector<std::size_t> rest;
    for (std::size_t i = 0; i < survey_.nodes.size(); ++i)
      if (!survey_.nodes[i].reply && !survey_.nodes[i].direct_error) rest.push_back(i);
    ask_directly(rest);
    follow_links();
    mark_hidden();
    return std::move(survey_);
  }

 private:
  std::size_t from(std::size_t link) const { return static_cast<std::size_t>(cluster_.links[link].from); }
  std::size_t to(std::size_t link) const { return static_cast<std::size_t>(cluster_.links[link].to); }

  // Each request has a session of its own: a node limits the unreachable next nodes of one session, and takes a link back to a
  // node of that session for a routing loop.
  Result<NodeReply> request(std::size_t first, const std::vector<std::size_t>& route) const {
    if (cancel_.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    Peer::Path via;
    for (const std::size_t index : route) {
      const Link& link = cluster_.links[index];
      const Node& next = cluster_.nodes[to(index)];
      via.push_back({next.name, to_string(link.host.empty() ? Address{next.host, next.port} : Address{link.host, link.port})});
    }
    IdentityRecorder recorder(transport_);
    ClusterClient client(recorder, Cluster{.nodes = {cluster_.nodes[first]}, .links = {}});
    TIDELINE_TRY(const auto peer, client.peer(0, {deadline_in(kSurveyTimeout), cancel_}));
    // The first request opens connections along the route, which would blur the comparison of clocks.
    if (scope_ == SurveyScope::kPaths) TIDELINE_CHECK_OK(peer->status({deadline_in(kSurveyTimeout), cancel_}, via));
    NodeReply reply{.status = {}, .sent_unix_ms = wall_ms()};
    TIDELINE_TRY(reply.status, peer->status({deadline_in(kSurveyTimeout), cancel_}, via));
    reply.received_unix_ms = wall_ms();
    if (!via.empty()) return reply;
    reply.identity = recorder.identity();
    return reply;
  }

  // The results of job(0) to job(count - 1).
  static std::vector<Result<NodeReply>> concurrently(std::size_t count, std::size_t at_once,
                                                     const std::function<Result<NodeReply>(std::size_t)>& job) {
    // Stays where a job could not start or has thrown.
    std::vector<Result<NodeReply>> results(count, Error{ErrorCode::kOverloaded, "this process is out of memory or threads"});
    ThreadPool pool(at_once);
    for (std::size_t i = 0; i < count; ++i) (void)pool.post([&, i] { results[i] = job(i); });
    pool.finish();
    return results;
  }

  void ask_directly(const std::vector<std::size_t>& nodes) {
    auto results = concurrently(nodes.size(), kDirectRequestsAtOnce, [&](std::size_t i) { return request(nodes[i], {}); });
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      SurveyedNode& node = survey_.nodes[nodes[i]];
      if (results[i])
        node.reply = std::move(*results[i]);
      else
        node.direct_error = std::move(results[i]).error();
    }
  }

  // The links that can be tried now, each as the route that ends with it.
  std::vector<std::vector<std::size_t>> next_routes() {
    std::vector<std::vector<std::size_t>> routes;
    for (std::size_t link = 0; link < cluster_.links.size(); ++link) {
      const SurveyedNode& start = survey_.nodes[from(link)];
      if (is_link_done_[link] || !start.reply) continue;
      is_link_done_[link] = true;
      const bool is_loop = std::ranges::any_of(start.route, [&](std::size_t earlier) { return from(earlier) == to(link); });
      if (is_loop || (scope_ == SurveyScope::kNodes && survey_.nodes[to(link)].reply)) continue;
      routes.push_back(start.route);
      routes.back().push_back(link);
    }
    return routes;
  }

  void follow_links() {
    for (auto routes = next_routes(); !routes.empty(); routes = next_routes()) {
      auto results = concurrently(routes.size(), kForwardedRequestsAtOnce,
                                  [&](std::size_t i) { return request(from(routes[i].front()), routes[i]); });
      for (std::size_t i = 0; i < routes.size(); ++i) {
        const std::size_t link = routes[i].back();
        if (!results[i]) {
          survey_.links[link] = {true, std::move(results[i]).error()};
          continue;
        }
        survey_.links[link].is_tried = true;
        SurveyedNode& node = survey_.nodes[to(link)];
        if (node.reply) continue;
        node.reply = std::move(*results[i]);
        node.route = std::move(routes[i]);
      }
    }
  }

  void mark_hidden() {
    const auto routes = routes_of(cluster_);
    if (!routes) return;
    std::vector<bool> has_tried_link(survey_.nodes.size(), false);
    for (std::size_t link = 0; link < survey_.links.size(); ++link)
      if (survey_.links[link].is_tried) has_tried_link[to(link)] = true;
    // Shortest first, and a parent before its children.
    for (std::size_t place = 1; place < routes->places.size(); ++place) {
      const auto index = static_cast<std::size_t>(routes->places[place].node);
      const auto parent = static_cast<std::size_t>(routes->places[routes->places[place].parent].node);
      SurveyedNode& node = survey_.nodes[index];
      if (node.reply || node.hidden_by || has_tried_link[index] || survey_.nodes[parent].reply) continue;
      // Whatever rejects us at its address is not hidden.
      if (const ErrorCode code = node.direct_error->code; is_denial(code)) continue;
      node.hidden_by = survey_.nodes[parent].hidden_by.value_or(parent);
    }
  }

  Transport& transport_;
  const Cluster& cluster_;
  const SurveyScope scope_;
  const CancelToken& cancel_;
  Survey survey_;
  std::vector<bool> is_link_done_;
};

}  // namespace

Error Survey::error(const Cluster& cluster, std::size_t node) const {
  Error direct = nodes[node].direct_error.value_or(Error{ErrorCode::kDisconnected, "not queried"});
  // A forwarding node may report a rejected certificate as a failed connection.
  if (is_denial(direct.code)) return direct;
  if (node == static_cast<std::size_t>(cluster.source)) return direct;
  for (std::size_t link = 0; link < links.size(); ++link)
    if (static_cast<std::size_t>(cluster.links[link].to) == node && links[link].error) return *links[link].error;
  return direct;
}

Survey survey_cluster(Transport& transport, const Cluster& cluster, SurveyScope scope, const CancelToken& cancel) {
  return Surveyor(transport, cluster, scope, cancel).run();
}

}  // namespace tideline
