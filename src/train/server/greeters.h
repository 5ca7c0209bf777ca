// Greeters: accepts the connections of a listener and reads each HELLO on a thread of its own, so that a slow peer delays nobody.
// At most limits::kTrainGreetersMax at a time; further connections are closed.
//
// Thread-safe. `listener` and whatever `greet` uses outlive it.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <thread>

#include "net/transport/channel.h"

namespace tideline::train {

// kPermissionDenied unless the peer's role may be a member of a run, or its coordinator. `peer` is null on plain TCP.
Status authorise_role(const trust::Identity* peer, bool is_member);

class Greeters {
 public:
  using Keep = std::function<void(std::unique_ptr<Channel>)>;
  // Replies to the HELLO. Returns who takes over the connection, or null to close it.
  using Greet = std::function<Keep(Channel&, const wire::Hello&)>;

  Greeters(Listener& listener, Greet greet);
  ~Greeters();

  // Shuts down the listener and the connections that nobody has taken over.
  void close();

 private:
  struct Greeter {
    std::unique_ptr<Channel> channel;
    std::thread thread;
    bool is_done = false;
  };
  void accept();
  void begin(std::unique_ptr<Connection> connection);
  void run(Greeter& greeter);

  Listener& listener_;
  const Greet greet_;
  std::mutex mutex_;
  bool closed_ = false;
  std::list<Greeter> greeters_;
  std::thread acceptor_;
};

}  // namespace tideline::train
