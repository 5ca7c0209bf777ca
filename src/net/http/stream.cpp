#include "net/http/stream.h"

#include <algorithm>
#include <optional>

#include <linux/sockios.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <boost/asio/post.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/asio/steady_timer.hpp>

namespace tideline::http {

namespace asio = boost::asio;

namespace {

using Clock = std::chrono::steady_clock;

// Below any link that carries images; with the next, it bounds how long a slow client holds a connection and memory.
constexpr std::chrono::microseconds kTimePerByte{1'000};
constexpr std::chrono::hours kTransferMax{1};
constexpr int kProgressChecks = 8;  // in one timeout
// For an operation that was between two steps when it was cancelled.
constexpr std::chrono::seconds kCloseAfterExpiry{2};

}  // namespace

struct Stream::State : std::enable_shared_from_this<State> {
  explicit State(Socket accepted) : socket(std::move(accepted)), deadline(socket.get_executor()) {}

  void close() {
    Failure ignored;
    socket.close(ignored);
  }

  void after(Clock::duration time, std::function<void(State&)> act) {
    deadline.expires_after(time);
    deadline.async_wait([weak = weak_from_this(), set_for = deadline.expiry(), act = std::move(act)](Failure cancelled) {
      // The deadline may have been replaced after the timer fired.
      if (const auto state = weak.lock(); !cancelled && state && state->deadline.expiry() == set_for) act(*state);
    });
  }

  void expire() {
    Failure ignored;
    socket.cancel(ignored);
    after(kCloseAfterExpiry, &State::close);
  }

  std::int64_t unacknowledged() {
    int bytes = 0;
    return ::ioctl(socket.native_handle(), SIOCOUTQ, &bytes) == 0 ? bytes : 0;
  }

  // The kernel takes megabytes at once and then nothing for long, so a write counts when the peer has acknowledged it.
  std::int64_t progress() { return moved - unacknowledged(); }

  void watch_progress(Clock::duration time, Clock::time_point due, Clock::time_point last) {
    after(time / kProgressChecks, [time, due, last, before = progress()](State& state) {
      const Clock::time_point now = Clock::now();
      const Clock::duration earned = std::max<std::int64_t>(state.progress() - before, 0) * kTimePerByte;
      const Clock::time_point next = std::min({due + earned, now + time, last});
      if (next <= now) return state.expire();
      state.watch_progress(time, next, last);
    });
  }

  Completion counting(Completion done) {
    return [this, done = std::move(done)](Failure failure, std::size_t bytes) {
      moved += static_cast<std::int64_t>(bytes);
      done(failure, bytes);
    };
  }

  Socket socket;
  asio::steady_timer deadline;
  std::optional<asio::ssl::stream<Socket&>> tls;
  std::int64_t moved = 0;  // bytes read and written
  bool is_encrypting = false;
  unsigned char first_byte = 0;
  char ahead = 0;
  bool has_written_ahead = false;
  std::vector<char> record;  // the plaintext being written
};

Stream::Stream(Socket socket) : state_(std::make_shared<State>(std::move(socket))) {}

Stream::executor_type Stream::get_executor() { return state_->socket.get_executor(); }

std::string Stream::client() const {
  Failure failure;
  const asio::ip::address address = state_->socket.remote_endpoint(failure).address();
  if (failure) return {};
  if (address.is_v4() || address.is_loopback()) return address.to_string();
  if (address.to_v6().is_v4_mapped()) return asio::ip::make_address_v4(asio::ip::v4_mapped, address.to_v6()).to_string();
  // One host can use every address of its network.
  auto bytes = address.to_v6().to_bytes();
  std::fill(bytes.begin() + 8, bytes.end(), 0);
  return asio::ip::address_v6(bytes).to_string() + "/64";
}

void Stream::accept_tls(std::shared_ptr<SSL_CTX> context, std::function<void(Failure)> done) {
  State& state = *state_;
  const Completion on_first_byte = [&state, context = std::move(context), done = std::move(done)](Failure failure, std::size_t) {
    if (failure || state.first_byte != SSL3_RT_HANDSHAKE) return done(failure);
    // Asio's wrapper releases one reference, and the session takes its own.
    SSL_CTX_up_ref(context.get());
    asio::ssl::context wrapper(context.get());
    state.tls.emplace(state.socket, wrapper);
    state.is_encrypting = true;
    state.tls->async_handshake(asio::ssl::stream_base::server, done);
  };
  state.socket.async_receive(asio::buffer(&state.first_byte, 1), Socket::message_peek, on_first_byte);
}

bool Stream::is_tls() const { return state_->tls.has_value(); }

void Stream::finish_sending(std::function<void()> done) {
  State& state = *state_;
  const std::function<void(Failure)> finish = [&state, done = std::move(done)](Failure ignored) {
    state.is_encrypting = false;
    state.socket.shutdown(Socket::shutdown_send, ignored);
    done();
  };
  if (!state.is_encrypting) return finish({});
  // Send close_notify without waiting for the peer's: it may still be uploading.
  SSL_set_shutdown(state.tls->native_handle(), SSL_RECEIVED_SHUTDOWN);
  state.tls->async_shutdown(finish);
}

void Stream::close() { state_->close(); }

bool Stream::is_open() const { return state_->socket.is_open(); }

bool Stream::is_delivered() const { return state_->unacknowledged() == 0; }

Stream::Peer Stream::peer() const {
  pollfd asked{.fd = state_->socket.native_handle(), .events = POLLRDHUP, .revents = 0};
  if (::poll(&asked, 1, 0) <= 0) return Peer::kOpen;
  return asked.revents == POLLRDHUP ? Peer::kDoneSending : Peer::kGone;
}

void Stream::write_ahead(char byte, std::function<void()> done) {
  state_->ahead = byte;
  write_some({asio::const_buffer(&state_->ahead, 1)}, [&state = *state_, done = std::move(done)](Failure, std::size_t bytes) {
    state.has_written_ahead = bytes > 0;
    done();
  });
}

bool Stream::has_written_ahead() const { return state_->has_written_ahead; }

void Stream::expires_after(std::chrono::milliseconds time) { state_->after(time, &State::expire); }

void Stream::expires_without_progress(std::chrono::milliseconds time) {
  state_->watch_progress(time, Clock::now() + time, Clock::now() + kTransferMax);
}

void Stream::expires_never() { state_->deadline.expires_at(std::chrono::steady_clock::time_point::max()); }

void Stream::read_some(asio::mutable_buffer buffer, Completion done) {
  done = state_->counting(std::move(done));
  if (state_->is_encrypting) return state_->tls->async_read_some(buffer, std::move(done));
  state_->socket.async_read_some(buffer, std::move(done));
}

void Stream::write_some(const std::vector<asio::const_buffer>& buffers, Completion done) {
  if (std::exchange(state_->has_written_ahead, false))
    return asio::post(get_executor(), [done = std::move(done)] { done({}, 1); });
  done = state_->counting(std::move(done));
  if (!state_->is_encrypting) return state_->socket.async_write_some(buffers, std::move(done));
  // Asio would send each buffer, and so each header line, as a record of its own.
  state_->record.resize(std::min<std::size_t>(asio::buffer_size(buffers), SSL3_RT_MAX_PLAIN_LENGTH));
  asio::buffer_copy(asio::buffer(state_->record), buffers);
  state_->tls->async_write_some(asio::const_buffer(state_->record.data(), state_->record.size()), std::move(done));
}

}  // namespace tideline::http
