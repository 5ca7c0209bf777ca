// Only this file and stream.cpp include Boost.Asio and Boost.Beast: they take seconds to compile.
//
// One thread moves all bytes; handlers run on a ThreadPool. A session (a connection) belongs to whoever has something to do for
// it: the operation under way, or the handler. So it ends when neither is left, whatever went wrong.
#include <algorithm>
#include <array>
#include <atomic>
#include <ctime>
#include <exception>
#include <future>
#include <optional>
#include <system_error>

#include <fmt/format.h>
#include <pthread.h>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>

#include "core/base/guard.h"
#include "core/platform/thread_pool.h"
#include "net/http/admission.h"
#include "net/http/body_memory.h"
#include "net/http/form.h"
#include "net/http/server.h"
#include "net/http/server_certificate.h"
#include "net/http/shares.h"
#include "net/http/stream.h"

namespace tideline::http {
namespace {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace bhttp = boost::beast::http;
using asio::ip::tcp;
using Failure = boost::system::error_code;

// A caller that is refused while it still sends would lose the answer if the connection were closed at once.
constexpr std::chrono::seconds kLinger{2};
constexpr std::chrono::seconds kFarewell{1};
constexpr std::chrono::milliseconds kAcceptPause{100};
constexpr std::chrono::milliseconds kHandshake{10'000};
// How often a request asks whether its password has been hashed.
constexpr std::chrono::milliseconds kHashPoll{20};
// How often a closing connection asks whether its response has arrived.
constexpr std::chrono::milliseconds kDeliveryPoll{20};
// How often a request that is being handled asks whether its client is still there.
constexpr std::chrono::milliseconds kClientPoll{25};
// Of all bodies whose key has not arrived yet. A budget of their own, so that they cannot displace authenticated requests.
constexpr std::uint64_t kUnauthenticatedBytesMax = 8 * kBytesBeforeKeyMax;
// What is read at once; heads fit too.
constexpr std::size_t kBufferBytesMax = 65'536;
static_assert(limits::kHttpHeadBytesMax <= kBufferBytesMax);
// Requests with a body leave this part of the connections to the others, such as health probes.
constexpr std::size_t kSpareConnectionsPart = 16;

// What all connections share.
struct Shared {
  const ServerSettings settings;
  const Handler handler;
  const std::uint64_t bodies_bytes_max = body_memory_bytes();
  const std::uint64_t body_bytes_max = std::min(settings.body_bytes_max, bodies_bytes_max);
  Shares shares{
      {.connections = settings.connections_max - settings.connections_max / kSpareConnectionsPart, .bytes = bodies_bytes_max}};
  std::atomic<std::uint64_t> unauthenticated_bytes = 0;
  LogLimit refusals = {};
  bool is_stopping = false;  // of the thread that moves bytes
  // Last: their jobs hold sessions, which use the members above.
  ThreadPool workers{settings.connections_max};
  ThreadPool cancellations{1};
};

Response call(const Shared& shared, const Request& request) {
  Response response;
  if (guarded("handling an HTTP request", [&] { response = shared.handler(request); })) return response;
  return shared.settings.error_reply(500, "internal error, see the server's log; try again");
}

// RFC 9110, 5.6.7. Not strftime(), which follows the locale.
std::string http_date() {
  constexpr std::array kDays{"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
  constexpr std::array kMonths{"Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
  const std::time_t now = std::time(nullptr);
  std::tm utc{};
  ::gmtime_r(&now, &utc);
  return fmt::format("{}, {:02} {} {} {:02}:{:02}:{:02} GMT", kDays.at(static_cast<std::size_t>(utc.tm_wday)), utc.tm_mday,
                     kMonths.at(static_cast<std::size_t>(utc.tm_mon)), 1900 + utc.tm_year, utc.tm_hour, utc.tm_min, utc.tm_sec);
}

// The authority of an absolute target replaces `Host` (RFC 9112, 3.2.2).
void set_target(Request& request, std::string_view target) {
  const std::size_t scheme = target.find("://");
  const bool is_absolute = scheme != std::string_view::npos &&
                           (is_same_word(target.substr(0, scheme), "http") || is_same_word(target.substr(0, scheme), "https"));
  if (is_absolute) {
    target.remove_prefix(scheme + 3);
    const std::string_view authority = target.substr(0, target.find_first_of("/?"));
    target.remove_prefix(authority.size());
    std::erase_if(request.headers, [](const auto& header) { return is_same_word(header.first, "host"); });
    request.headers.emplace_back("Host", authority);
  }
  const std::size_t question = std::min(target.find('?'), target.size());
  request.path = is_absolute && question == 0 ? "/" : target.substr(0, question);
  request.query = target.substr(std::min(question + 1, target.size()));
}

class Session : public std::enable_shared_from_this<Session> {
 public:
  Session(tcp::socket socket, Shared& shared)
      : peer_(peer_facts(socket.native_handle(), shared.settings.security)), stream_(std::move(socket)), shared_(shared) {}
  ~Session() {
    give_room_back();
    if (feed_) feed_->end();
  }
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  void start() {
    const auto& certificate = shared_.settings.security.certificate;
    if (!certificate) return read_head();
    waits_since_ = std::chrono::steady_clock::now();
    stream_.expires_after(std::min(kHandshake, shared_.settings.idle));
    stream_.accept_tls(certificate->context(), [self = shared_from_this()](Failure failure) {
      if (!failure) self->read_head();
    });
  }

  void read_head() {
    give_room_back();
    admission_.reset();
    waits_since_ = std::chrono::steady_clock::now();
    is_head_ = false;
    parser_.emplace();
    parser_->header_limit(limits::kHttpHeadBytesMax);
    parser_->body_limit(shared_.body_bytes_max);
    stream_.expires_after(shared_.settings.idle);
    bhttp::async_read_header(stream_, buffer_, *parser_,
                             [self = shared_from_this()](Failure failure, std::size_t) { self->on_head(failure); });
  }

  // Since when nothing, or not even a whole head, has come, long ago where nothing is to come; nothing: there is a request.
  // A request counts only once it is authenticated, so that others cannot occupy all connections.
  std::optional<std::chrono::steady_clock::time_point> waits_since() const { return waits_since_; }
  void close() { stream_.close(); }

  // The server is stopping. A request under way closes the connection itself, after its response.
  void stop() {
    // A feed goes on for as long as its caller likes.
    if (feed_) return close();
    if (!waits_since_) return;
    stream_.expires_without_progress(shared_.settings.transfer);
    end_when_delivered();
  }

 private:
  void on_head(Failure failure) {
    if (failure) return refuse(failure);
    request_ = std::make_shared<Request>(head_of(parser_->get()));
    is_head_ = parser_->get().method() == bhttp::verb::head;
    is_http10_ = parser_->get().version() < 11;
    stream_.expires_without_progress(shared_.settings.transfer);
    admission_.emplace(shared_.settings, shared_.refusals, stream_.client(), peer_, *request_, !parser_->is_done());
    authenticate();
  }

  Request head_of(const bhttp::request<bhttp::string_body>& message) const {
    Request request;
    request.method = view(message.method_string());
    for (const auto& field : message) request.headers.emplace_back(view(field.name_string()), view(field.value()));
    set_target(request, view(message.target()));
    request.is_https = stream_.is_tls();
    return request;
  }

  void authenticate() {
    switch (admission_->state()) {
      case Admission::State::kAdmitted:
      case Admission::State::kPublic: return admit();
      case Admission::State::kRefused: return write(admission_->refusal(), false);
      case Admission::State::kNeedsBody: return begin_body();
      case Admission::State::kHashing: break;
    }
    hash_poll_.expires_after(kHashPoll);
    hash_poll_.async_wait([self = shared_from_this()](Failure) {
      if (!self->stream_.is_open()) return;
      self->admission_->check();
      self->authenticate();
    });
  }

  void admit() {
    if (parser_->is_done()) return answer();
    if (screen()) begin_body();
  }

  // Gives a request with a body its room. False: it has been refused.
  bool screen() {
    Screening screening = shared_.settings.screen ? shared_.settings.screen(*request_) : Screening{.target = request_->path};
    if (screening.refusal) {
      turn_away(std::move(*screening.refusal));
      return false;
    }
    on_no_room_ = std::move(screening.on_no_room);
    room_.emplace(shared_.shares, std::move(screening.target));
    if (!take_room(parser_->content_length().value_or(parser_->get().body().size()))) return false;
    waits_since_.reset();
    return true;
  }

  // A small body is skipped, so that an overloaded server need not accept a new connection for each refusal.
  void turn_away(Response refusal) {
    give_room_back();
    const bool is_small = parser_->content_length().value_or(kBufferBytesMax + 1) <= kBufferBytesMax;
    if (!is_small || !parser_->get()[bhttp::field::expect].empty()) return write(std::move(refusal), false);
    if (parser_->is_done()) return write(std::move(refusal), parser_->get().keep_alive());
    bhttp::async_read(stream_, buffer_, *parser_,
                      [self = shared_from_this(), refusal = std::move(refusal)](Failure failure, std::size_t) {
                        if (failure) return self->refuse(failure);
                        self->write(refusal, self->parser_->get().keep_alive());
                      });
  }

  void begin_body() {
    // Beast reads only as much as the buffer's capacity, and 512 bytes at first.
    buffer_.reserve(kBufferBytesMax);
    if (is_http10_ || !is_same_word(view(parser_->get()[bhttp::field::expect]), "100-continue")) return read_body();
    // Callers with a large file ask first, and wait a second for this.
    auto go_on = std::make_shared<bhttp::response<bhttp::empty_body>>(bhttp::status::continue_, 11);
    bhttp::async_write(stream_, *go_on, [self = shared_from_this(), go_on](Failure broken, std::size_t) {
      if (!broken) self->read_body();
    });
  }

  void read_body() {
    bhttp::async_read_some(stream_, buffer_, *parser_, [self = shared_from_this()](Failure failure, std::size_t) {
      if (failure) return self->refuse(failure);
      if (self->admission_ && self->admission_->state() == Admission::State::kNeedsBody) return self->find_key();
      // A chunked body has no declared length, and counts with the bytes that have arrived.
      if (!self->take_room(self->parser_->get().body().size())) return;
      if (self->parser_->is_done()) return self->answer();
      self->read_body();
    });
  }

  void find_key() {
    const std::string& body = parser_->get().body();
    const Admission::State state = admission_->read_form(body, parser_->is_done());
    if (state == Admission::State::kRefused) return write(admission_->refusal(), false);
    give_room_back();
    if (state == Admission::State::kAdmitted) {
      if (!screen()) return;
      return parser_->is_done() ? answer() : read_body();
    }
    unauthenticated_room_ = body.size();
    if (shared_.unauthenticated_bytes.fetch_add(body.size()) + body.size() > kUnauthenticatedBytesMax)
      return fail(503, "too many uploads in progress; try again, or send the field api_key before the image");
    read_body();
  }

  // Grows this request's part of the memory for bodies to `bytes`. False: the request has been refused.
  bool take_room(std::uint64_t bytes) {
    const Shares::Verdict verdict = room_->grow_to(bytes);
    if (verdict == Shares::Verdict::kGranted) return true;
    if (on_no_room_) on_no_room_();
    turn_away(verdict == Shares::Verdict::kBeyondShare
                  ? shared_.settings.error_reply(429, "too many requests for this model or task are in progress; try again")
                  : shared_.settings.error_reply(503, "too many uploads in progress; try again"));
    return false;
  }

  // Reports an error and closes the connection.
  void fail(int status, std::string_view message) { write(shared_.settings.error_reply(status, message), false); }

  void answer() {
    waits_since_.reset();
    auto message = parser_->release();
    keeps_alive_ = message.keep_alive();
    stream_.expires_never();
    auto request = std::move(request_);
    request->body = std::move(message.body());
    request->has_credential = admission_->has_credential();
    // The handler's job keeps the session, and nothing else uses its room meanwhile.
    if (room_)
      request->take_room = [&room = *room_](std::uint64_t more) {
        return room.grow_to(room.bytes() + more) == Shares::Verdict::kGranted;
      };
    if (shared_.settings.watches_clients) request->abandoned = CancelToken();
    // Nothing is under way on the connection meanwhile, so the thread must be told to stay.
    auto stays = asio::make_work_guard(stream_.get_executor());
    const bool runs = shared_.workers.post([self = shared_from_this(), request, stays]() mutable {
      auto response = std::make_shared<Response>(call(self->shared_, *request));
      request.reset();
      const auto executor = stays.get_executor();
      asio::post(executor, [self = std::move(self), response] { self->respond(std::move(*response)); });
    });
    if (!runs) return fail(503, "no worker thread is free; try again");
    if (!shared_.settings.watches_clients) return;
    abandoned_ = request->abandoned;
    watch_client();
  }

  // A client that has finished sending may still be reading. Every response begins with the same byte, so that is sent early: a
  // closed socket answers it with a reset.
  void watch_client() {
    client_poll_.expires_after(kClientPoll);
    client_poll_.async_wait([weak = weak_from_this()](Failure cancelled) {
      const auto self = weak.lock();
      if (cancelled || !self || !self->abandoned_ || self->is_writing_ahead_) return;
      Stream& stream = self->stream_;
      const Stream::Peer peer = stream.peer();
      if (peer == Stream::Peer::kGone) return self->abandon();
      // With an empty send queue, the write cannot block.
      if (peer == Stream::Peer::kOpen || stream.has_written_ahead() || !stream.is_delivered()) return self->watch_client();
      self->is_writing_ahead_ = true;
      stream.write_ahead('H', [self] {
        self->is_writing_ahead_ = false;
        if (auto response = std::exchange(self->held_response_, std::nullopt)) return self->respond(std::move(*response));
        self->watch_client();
      });
    });
  }

  // The token's callbacks may write to a node, which must not hold up the other connections.
  void abandon() {
    if (!shared_.cancellations.post([token = *abandoned_] { token.cancel(); })) watch_client();
  }

  void respond(Response response) {
    abandoned_.reset();
    if (is_writing_ahead_)
      held_response_ = std::move(response);
    else
      write(std::move(response), keeps_alive_);
  }

  // What the caller did wrong, if it is still there to hear it.
  void refuse(Failure failure) {
    if (failure == bhttp::error::body_limit)
      return fail(413, fmt::format("a request may have at most {} bytes", shared_.body_bytes_max));
    if (failure == bhttp::error::header_limit || failure == bhttp::error::buffer_overflow)
      return fail(431, fmt::format("request headers may have at most {} bytes", limits::kHttpHeadBytesMax));
    if (failure == asio::error::operation_aborted && stream_.is_open() && parser_->got_some())
      return fail(408, "the request has stalled, or arrives too slowly");
    const bool is_gone = failure == bhttp::error::end_of_stream || failure == bhttp::error::partial_message;
    if (!is_gone && failure.category() == make_error_code(bhttp::error::bad_method).category())
      return fail(400, "not a valid HTTP request");
    stream_.close();
  }

  void write(Response response, bool keeps_alive) {
    keeps_alive = keeps_alive && !shared_.is_stopping;
    if (admission_ && admission_->state() == Admission::State::kPublic && !shared_.is_stopping)
      waits_since_ = std::chrono::steady_clock::now();
    answer_.emplace(static_cast<bhttp::status>(response.status), 11);
    answer_->set(bhttp::field::date, http_date());
    answer_->set(bhttp::field::content_type, response.type);
    for (const auto& [name, value] : response.headers) answer_->set(name, value);
    answer_->body() = std::move(response.body);
    answer_->keep_alive(keeps_alive);
    // Such a client waits for the connection to close unless it is told otherwise.
    if (keeps_alive && is_http10_) answer_->set(bhttp::field::connection, "keep-alive");
    answer_->prepare_payload();
    if (is_head_) answer_->body().clear();
    stream_.expires_without_progress(shared_.settings.transfer);
    if (response.feed && !is_head_ && !shared_.is_stopping) return go_on_with(std::move(response.feed));
    if (response.feed) response.feed->end();
    bhttp::async_write(stream_, *answer_, [self = shared_from_this(), keeps_alive](Failure failure, std::size_t) {
      if (failure) return self->stream_.close();
      if (keeps_alive && !self->shared_.is_stopping) return self->read_head();
      self->give_room_back();
      self->parser_.reset();
      self->buffer_.clear();
      self->waits_since_.emplace();  // nobody gives way sooner
      self->stream_.finish_sending([self] {
        self->linger();
        self->end_when_delivered();
      });
    });
  }

  // The head says no length: what comes ends with the connection.
  void go_on_with(std::shared_ptr<Feed> feed) {
    feed_ = std::move(feed);
    answer_->erase(bhttp::field::content_length);
    answer_->keep_alive(false);
    bhttp::async_write(stream_, *answer_, [self = shared_from_this()](Failure failure, std::size_t) {
      if (failure && failure != bhttp::error::end_of_stream) return self->stream_.close();
      self->give_room_back();
      self->buffer_.clear();
      self->answer_.reset();
      self->stream_.expires_never();
      self->listen_for_end();
      // Held by what it waits for, and not by the feed.
      self->feed_->attach([weak = self->weak_from_this(), executor = self->stream_.get_executor()] {
        asio::post(executor, [weak] {
          if (const auto session = weak.lock()) session->send_pieces();
        });
      });
    });
  }

  // A caller who has heard enough closes the connection. What else it says is nobody's.
  void listen_for_end() {
    stream_.async_read_some(buffer_.prepare(kBufferBytesMax), [self = shared_from_this()](Failure failure, std::size_t) {
      if (!failure && !self->shared_.is_stopping) return self->listen_for_end();
      self->feed_->end();
      self->stream_.close();
    });
  }

  void send_pieces() {
    if (!pieces_.empty()) return;  // some are on their way, and this is called again
    pieces_ = feed_->take();
    if (pieces_.empty()) {
      // Woken for nothing: more than may wait did.
      if (feed_->is_over()) stream_.close();
      return;
    }
    // A feed ends when its key or login is removed.
    if (admission_ && admission_->check() == Admission::State::kRefused) return stream_.close();
    std::vector<asio::const_buffer> buffers;
    for (const SharedText& piece : pieces_) buffers.emplace_back(piece->data(), piece->size());
    stream_.expires_without_progress(shared_.settings.transfer);
    asio::async_write(stream_, buffers, [self = shared_from_this()](Failure failure, std::size_t) {
      self->pieces_.clear();
      if (failure) return self->stream_.close();
      self->stream_.expires_never();
      self->send_pieces();
    });
  }

  // Until the caller has closed its end too.
  void linger() {
    stream_.async_read_some(buffer_.prepare(kBufferBytesMax), [self = shared_from_this()](Failure failure, std::size_t) {
      if (failure) return self->stream_.close();
      self->linger();
    });
  }

  // For a connection that has a read pending and nothing more to write.
  void end_when_delivered() {
    if (!waits_since_) return;  // another request has come
    if (stream_.is_delivered()) return shared_.is_stopping ? close() : stream_.expires_after(kLinger);
    delivery_poll_.expires_after(kDeliveryPoll);
    delivery_poll_.async_wait([weak = weak_from_this()](Failure cancelled) {
      if (const auto self = weak.lock(); self && !cancelled) self->end_when_delivered();
    });
  }

  void give_room_back() {
    room_.reset();
    on_no_room_ = nullptr;
    shared_.unauthenticated_bytes.fetch_sub(std::exchange(unauthenticated_room_, 0));
  }

  template <typename Text>  // boost::string_view, or boost::core::string_view of later releases
  static std::string_view view(const Text& text) {
    return {text.data(), text.size()};
  }

  const PeerFacts peer_;
  Stream stream_;
  asio::steady_timer hash_poll_{stream_.get_executor()};
  asio::steady_timer delivery_poll_{stream_.get_executor()};
  asio::steady_timer client_poll_{stream_.get_executor()};
  std::optional<CancelToken> abandoned_;   // of the request that is being handled
  std::optional<Response> held_response_;  // until its first byte has been written
  bool is_writing_ahead_ = false;
  Shared& shared_;
  beast::flat_buffer buffer_{kBufferBytesMax};
  std::optional<bhttp::request_parser<bhttp::string_body>> parser_;
  std::shared_ptr<Request> request_;    // until the handler has it
  std::optional<Admission> admission_;  // nothing before the head has arrived
  std::optional<bhttp::response<bhttp::string_body>> answer_;
  std::optional<std::chrono::steady_clock::time_point> waits_since_;
  std::shared_ptr<Feed> feed_;      // behind the last answer
  std::vector<SharedText> pieces_;  // of it, on their way
  std::optional<Shares::Hold> room_;
  std::function<void()> on_no_room_;
  std::uint64_t unauthenticated_room_ = 0;
  bool keeps_alive_ = false;
  bool is_head_ = false;
  bool is_http10_ = false;
};

class BeastServer final : public Server {
 public:
  BeastServer(const ServerSettings& settings, Handler handler) : shared_{.settings = settings, .handler = std::move(handler)} {}

  ~BeastServer() override {
    if (thread_.joinable()) {
      asio::post(io_, [this] { stop(); });
      over_.wait_for(shared_.settings.drain);
      shared_.workers.finish();
      if (over_.wait_for(kFarewell) != std::future_status::ready) {
        log(LogLevel::kWarning, "closing connections whose transfers did not finish in time");
        io_.stop();
      }
      thread_.join();
    }
  }

  Status start() {
    const Address& wanted = shared_.settings.listen;
    Failure failure;
    const auto found = tcp::resolver(io_).resolve(wanted.host, std::to_string(wanted.port), tcp::resolver::passive, failure);
    const auto error = [&] {
      return Error{failure == asio::error::address_in_use ? ErrorCode::kOverloaded : ErrorCode::kInvalidArgument,
                   fmt::format("cannot listen at {}: {}", to_string(wanted), failure.message())};
    };
    if (failure) return error();
    for (const auto& entry : found) {
      tcp::endpoint endpoint = entry.endpoint();
      // At all addresses of a name, at the same port.
      if (!acceptors_.empty()) endpoint.port(address_.port);
      tcp::acceptor acceptor(io_);
      acceptor.open(endpoint.protocol(), failure);
      if (!failure) acceptor.set_option(tcp::acceptor::reuse_address(true), failure);
      if (!failure && endpoint.address().is_v6() && found.size() > 1) acceptor.set_option(asio::ip::v6_only(true), failure);
      if (!failure) acceptor.bind(endpoint, failure);
      if (!failure) acceptor.listen(asio::socket_base::max_listen_connections, failure);
      // A name may have addresses that this machine lacks.
      if (failure == asio::error::address_family_not_supported || failure == boost::system::errc::address_not_available) continue;
      if (failure) return error();
      if (acceptors_.empty()) address_ = {.host = wanted.host, .port = acceptor.local_endpoint().port()};
      acceptors_.push_back(std::move(acceptor));
    }
    if (acceptors_.empty()) return error();
    for (tcp::acceptor& acceptor : acceptors_) accept(acceptor);
    try {
      thread_ = std::thread([this] { move_bytes(); });
    } catch (const std::system_error& thrown) {
      return Error{ErrorCode::kOverloaded, fmt::format("cannot start a listener thread: {}", thrown.what())};
    }
    return {};
  }

  Address address() const override { return address_; }

 private:
  void move_bytes() {
    // For who looks at what takes the processor. Threads of the handlers are started by this one, and have its name.
    ::pthread_setname_np(::pthread_self(), "http");
    // An exception ends only the session that threw it.
    while (!guarded("serving an HTTP connection", [this] { io_.run(); })) continue;
    is_over_.set_value();
  }

  void accept(tcp::acceptor& acceptor) {
    acceptor.async_accept([this, &acceptor](Failure failure, tcp::socket socket) {
      if (shared_.is_stopping) return;
      if (failure) {
        // Out of descriptors, mostly: who waits stays first in the queue, so this must not spin.
        pause_.expires_after(kAcceptPause);
        pause_.async_wait([this, &acceptor](Failure) {
          if (!shared_.is_stopping) accept(acceptor);
        });
        return;
      }
      guarded("accepting an HTTP connection", [&] { take(std::move(socket)); });
      accept(acceptor);
    });
  }

  void take(tcp::socket socket) {
    std::erase_if(sessions_, [](const auto& session) { return session.expired(); });
    if (sessions_.size() >= shared_.settings.connections_max && !make_room()) return;
    Failure ignored;
    socket.set_option(tcp::no_delay(true), ignored);
    const auto session = std::make_shared<Session>(std::move(socket), shared_);
    sessions_.push_back(session);
    session->start();
  }

  // Closes the connection that has asked for nothing for the longest time.
  bool make_room() {
    std::shared_ptr<Session> idlest;
    for (const auto& one : sessions_)
      if (const auto session = one.lock(); session && session->waits_since())
        if (!idlest || *session->waits_since() < *idlest->waits_since()) idlest = session;
    if (!idlest) return false;
    idlest->close();
    std::erase_if(sessions_, [&](const auto& one) { return one.lock() == idlest; });
    return true;
  }

  void stop() {
    shared_.is_stopping = true;
    Failure ignored;
    for (tcp::acceptor& acceptor : acceptors_) acceptor.close(ignored);
    pause_.cancel();
    for (const auto& one : sessions_)
      if (const auto session = one.lock(); session) session->stop();
  }

  Shared shared_;
  Address address_;
  asio::io_context io_{1};
  asio::steady_timer pause_{io_};
  std::vector<tcp::acceptor> acceptors_;
  std::vector<std::weak_ptr<Session>> sessions_;
  std::promise<void> is_over_;
  std::future<void> over_ = is_over_.get_future();
  std::thread thread_;
};

}  // namespace

std::string_view Request::header(std::string_view name) const {
  for (const auto& [key, value] : headers)
    if (is_same_word(key, name)) return value;
  return {};
}

std::size_t Request::header_count(std::string_view name) const {
  return static_cast<std::size_t>(
      std::count_if(headers.begin(), headers.end(), [&](const auto& one) { return is_same_word(one.first, name); }));
}

bool Request::is_cross_origin() const {
  if (header_count("origin") != 1) return header_count("origin") > 1;
  const std::string_view origin = header("origin");
  const std::size_t scheme = origin.find("://");
  if (is_https && !is_same_word(origin.substr(0, scheme), "https")) return true;
  return scheme == std::string_view::npos || !is_same_word(origin.substr(scheme + 3), header("host"));
}

Response plain_error(int status, std::string_view message) {
  return {.status = status, .type = "text/plain", .body = fmt::format("{}\n", message)};
}

Result<std::unique_ptr<Server>> Server::open(const ServerSettings& settings, Handler handler) {
  try {
    auto server = std::make_unique<BeastServer>(settings, std::move(handler));
    TIDELINE_CHECK_OK(server->start());
    return std::unique_ptr<Server>(std::move(server));
  } catch (const std::exception& error) {
    return Error{ErrorCode::kOverloaded, fmt::format("cannot start the server: {}", error.what())};
  }
}

}  // namespace tideline::http
