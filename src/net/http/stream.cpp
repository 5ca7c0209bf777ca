#include "net/http/stream.h"

#include <algorithm>
#include <optional>

#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/asio/steady_timer.hpp>

namespace tideline::http {

namespace asio = boost::asio;

struct Stream::State {
  explicit State(Socket accepted) : socket(std::move(accepted)), deadline(socket.get_executor()) {}

  void close() {
    Failure ignored;
    socket.close(ignored);
  }

  Socket socket;
  asio::steady_timer deadline;
  std::optional<asio::ssl::stream<Socket&>> tls;
  bool is_encrypting = false;
  unsigned char first_byte = 0;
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

void Stream::expires_after(std::chrono::milliseconds time) {
  state_->deadline.expires_after(time);
  state_->deadline.async_wait([weak = std::weak_ptr(state_)](Failure cancelled) {
    if (cancelled) return;
    // The deadline may have been replaced after the timer fired.
    if (const auto state = weak.lock(); state && state->deadline.expiry() <= std::chrono::steady_clock::now()) state->close();
  });
}

void Stream::expires_never() { state_->deadline.expires_at(std::chrono::steady_clock::time_point::max()); }

void Stream::read_some(asio::mutable_buffer buffer, Completion done) {
  if (state_->is_encrypting) return state_->tls->async_read_some(buffer, std::move(done));
  state_->socket.async_read_some(buffer, std::move(done));
}

void Stream::write_some(const std::vector<asio::const_buffer>& buffers, Completion done) {
  if (!state_->is_encrypting) return state_->socket.async_write_some(buffers, std::move(done));
  // Asio would send each buffer, and so each header line, as a record of its own.
  state_->record.resize(std::min<std::size_t>(asio::buffer_size(buffers), SSL3_RT_MAX_PLAIN_LENGTH));
  asio::buffer_copy(asio::buffer(state_->record), buffers);
  state_->tls->async_write_some(asio::const_buffer(state_->record.data(), state_->record.size()), std::move(done));
}

}  // namespace tideline::http
