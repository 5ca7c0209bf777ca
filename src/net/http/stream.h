// Stream: an accepted connection, plain or TLS, with a deadline. Beast reads and writes it like a socket. Completion handlers are
// type-erased, so that Beast is compiled once for both kinds, and Asio's TLS only in stream.cpp.
//
// For the thread that runs the socket's io_context. The handler of a pending operation must keep the stream alive.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include <openssl/types.h>
#include <boost/asio/buffer.hpp>
#include <boost/asio/ip/tcp.hpp>

namespace tideline::http {

class Stream {
 public:
  using Socket = boost::asio::ip::tcp::socket;
  using Failure = boost::system::error_code;
  using executor_type = Socket::executor_type;

  explicit Stream(Socket socket);
  executor_type get_executor();
  // The peer's IPv4 address or IPv6 /64 network; empty if it has disconnected.
  std::string client() const;

  // Waits for the first byte, and completes a TLS handshake if that byte starts one. Otherwise the stream stays plain.
  void accept_tls(std::shared_ptr<SSL_CTX> context, std::function<void(Failure)> done);
  bool is_tls() const;
  // Signals the end of our data. Later reads return undecrypted bytes, to be discarded. REQUIRES: no pending operation.
  void finish_sending(std::function<void()> done);
  void close();
  bool is_open() const;

  // Whether the peer has acknowledged all that was written. The rest is lost if the process ends with its container.
  bool is_delivered() const;

  enum class Peer : std::uint8_t { kOpen, kDoneSending, kGone };
  // A peer that has closed its socket counts only as done until something is written to it.
  Peer peer() const;
  // Sends the first byte of the next write now, and leaves it out there. REQUIRES: no other write until `done`.
  void write_ahead(char byte, std::function<void()> done);
  bool has_written_ahead() const;

  // Each of these replaces the deadline. At the deadline, pending operations fail with operation_aborted, and the stream is
  // closed soon after unless it gets a new one.
  void expires_after(std::chrono::milliseconds time);
  // After `time` without progress in either direction. Each kilobyte buys a second, up to `time` ahead, and for an hour at most.
  void expires_without_progress(std::chrono::milliseconds time);
  void expires_never();

  template <class Buffers, class Handler>
  void async_read_some(const Buffers& buffers, Handler&& handler) {
    const auto first = boost::asio::buffer_sequence_begin(buffers);
    const boost::asio::mutable_buffer buffer =
        first == boost::asio::buffer_sequence_end(buffers) ? boost::asio::mutable_buffer() : boost::asio::mutable_buffer(*first);
    read_some(buffer, erase(std::forward<Handler>(handler)));
  }

  template <class Buffers, class Handler>
  void async_write_some(const Buffers& buffers, Handler&& handler) {
    std::vector<boost::asio::const_buffer> list;
    for (auto at = boost::asio::buffer_sequence_begin(buffers); at != boost::asio::buffer_sequence_end(buffers); ++at)
      list.emplace_back(*at);
    write_some(list, erase(std::forward<Handler>(handler)));
  }

 private:
  using Completion = std::function<void(Failure, std::size_t)>;
  struct State;

  // Beast's handlers cannot be copied.
  template <class Handler>
  static Completion erase(Handler&& handler) {
    return [held = std::make_shared<std::decay_t<Handler>>(std::forward<Handler>(handler))](Failure failure, std::size_t bytes) {
      (*held)(failure, bytes);
    };
  }
  void read_some(boost::asio::mutable_buffer buffer, Completion done);
  void write_some(const std::vector<boost::asio::const_buffer>& buffers, Completion done);

  std::shared_ptr<State> state_;
};

}  // namespace tideline::http
