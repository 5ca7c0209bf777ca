// For tests of nodes: a window of requests that one thread starts, and finishes in order.
#pragma once

#include <deque>
#include <memory>
#include <utility>
#include <vector>

#include "net/client/client.h"

namespace tideline {

class RunStream {
 public:
  struct Options {
    std::size_t window = 4;
    RunRequest request = {};
  };
  RunStream(ClusterClient& client, Options options) : client_(client), options_(std::move(options)) {}

  Status submit(const std::vector<TensorView>& inputs) {
    if (full()) return Error{ErrorCode::kOverloaded, "the window is full"};
    TIDELINE_TRY(auto ticket, client_.start(inputs, options_.request));
    tickets_.push_back(std::move(ticket));
    return {};
  }
  // The result of the oldest request.
  Result<RunAnswer> next() {
    if (tickets_.empty()) return Error{ErrorCode::kNotFound, "no request is in flight"};
    const auto ticket = std::move(tickets_.front());
    tickets_.pop_front();
    return client_.finish(*ticket);
  }
  std::size_t in_flight() const { return tickets_.size(); }
  bool full() const { return tickets_.size() >= options_.window; }

 private:
  ClusterClient& client_;
  const Options options_;
  std::deque<std::unique_ptr<ClusterClient::Ticket>> tickets_;
};

}  // namespace tideline
