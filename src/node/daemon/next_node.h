// NextNode: the way from this node to the next one of a session: connects when it is needed, and anew when the node was lost.
// Failures look the same from outside, so that nobody learns through us what is open where; only failed authentication and
// refusals of an identity have their own codes. Thread-safe.
//
// Who owns what: the stages that lead there, and the requests that are there, keep it. It has threads of its own, and the last
// owner may be one of them; so it is taken apart by others (NextNodes).
#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "net/client/peer.h"
#include "node/daemon/authorisation.h"

namespace tideline {

class CallLine;
class Request;
struct NodeCore;

class NextNode {
 public:
  NextNode(NodeCore& core, PeerOptions options);
  ~NextNode();
  NextNode(const NextNode&) = delete;
  NextNode& operator=(const NextNode&) = delete;

  const std::string& name() const { return options_.peer_name; }
  // kUnauthenticated, kPermissionDenied, kOverloaded for a quota; otherwise kDisconnected, whatever the reason is (the log has
  // it).
  Result<std::shared_ptr<Peer>> connected(SteadyTime deadline);
  // The same without connecting; null if there is none.
  std::shared_ptr<Peer> open_peer();
  // Opens the connection of the calls, so that the first of them does not pay for it.
  Status prepare(SteadyTime deadline);
  // Calls the next stage; the request is answered whatever happens. Waits only where it has to connect first.
  void call(std::unique_ptr<Request> request);
  void expire(SteadyTime now);
  void shut_down();

 private:
  friend class NextNodes;
  Result<std::shared_ptr<CallLine>> line(SteadyTime deadline);

  NodeCore& core_;
  const PeerOptions options_;
  std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_:
  std::shared_ptr<Peer> peer_;
  bool connecting_ = false;
  std::shared_ptr<CallLine> line_;
  std::vector<std::shared_ptr<CallLine>> old_lines_;  // ended, their readers not yet joined
  bool shut_down_ = false;

  std::mutex line_mutex_;  // held while a line is made
  NextNode* next_buried_ = nullptr;
};

// All of one node.
class NextNodes {
 public:
  // Takes apart what is waiting for that when it is much: a caller that installs without end is so held back. On the thread of a
  // connection.
  std::shared_ptr<NextNode> make(NodeCore& core, PeerOptions options);
  // Ends requests whose time is over; takes apart what nobody has any more. On the watch thread.
  void tick(SteadyTime now);
  // Ends the connections of all: whoever waits for one goes on.
  void shut_down();
  // Ends all; returns when they are gone. Nobody may make others.
  void stop();

 private:
  struct State {
    std::mutex mutex;
    // Guarded by mutex:
    std::vector<std::weak_ptr<NextNode>> all;
    NextNode* buried = nullptr;
    std::size_t buried_count = 0;
    std::size_t alive = 0;
  };
  // Never to be let go with the mutex held: the last owner buries.
  std::vector<std::shared_ptr<NextNode>> alive() const;
  void take_apart();

  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

// The next nodes of one caller. Thread-safe.
class NextWays {
 public:
  // An open way where there is, so that plans share it. kOverloaded above the limits.
  Result<std::shared_ptr<NextNode>> find(const std::string& name, const std::string& address,
                                         const std::function<Result<std::shared_ptr<NextNode>>()>& make);
  // The way to the node of that name, or null.
  std::shared_ptr<NextNode> lead_to(const std::string& name) const;

 private:
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::map<std::string, std::weak_ptr<NextNode>> next_;
  std::set<std::string> next_failed_;  // that could not be reached: a caller may not look for open ports
};

// Whether the node's operator lets a plan lead there.
Status may_call(const std::vector<std::string>& allow_next, const std::string& name, const std::string& address);

// The way from here to that node for the stages of the session's caller that has `ways`. kInvalidArgument when the request has
// passed the node already, or when may_call() says no.
Result<std::shared_ptr<NextNode>> reach_next_node(NodeCore& core, const SessionOrigin& session, NextWays& ways,
                                                  const std::string& name, const std::string& address);

}  // namespace tideline
