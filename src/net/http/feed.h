// Feed: what an answer goes on with after its body, piece by piece as there is something to say, until its caller has gone: for
// server-sent events. Callers who hear the same share one string. Thread-safe; may outlive the server.
//
//   return http::Response{.type = "text/event-stream", .body = first, .feed = feed};
//   ...
//   if (!feed->send(piece)) forget(feed);
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

namespace tideline::http {

using SharedText = std::shared_ptr<const std::string>;

class Feed {
 public:
  // `waiting_max`: bytes that may wait for a caller who reads slowly; one for whom more would has gone.
  explicit Feed(std::size_t waiting_max) : waiting_max_(waiting_max) {}

  // Returns at once. False: the caller has gone.
  bool send(SharedText piece);
  bool is_over() const;

  // Of the server: who sends what waits; called once for each time that something has come. What is there already counts.
  void attach(std::function<void()> wake);
  std::vector<SharedText> take();
  void end();

 private:
  const std::size_t waiting_max_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::function<void()> wake_;
  std::vector<SharedText> pieces_;
  std::size_t waiting_ = 0;
  bool is_over_ = false;
};

}  // namespace tideline::http
