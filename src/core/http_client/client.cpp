#include "core/http_client/client.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <utility>

#include <curl/curl.h>
#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/http_client/authorities.h"
#include "core/http_client/retry.h"
#include "core/http_client/url.h"
#include "core/platform/tcp_traffic.h"

namespace tideline::http_client {
namespace {

constexpr long kCameraRedirectsMax = 8;
constexpr long kReceiveBytes = 256L << 10;
// The transfer pauses when so much waits to be read.
constexpr std::size_t kUnreadBytesMax = std::size_t{1} << 20;
constexpr long kProbeIdleSeconds = 10, kProbeIntervalSeconds = 2;
constexpr unsigned long kLoginMethods = CURLAUTH_BASIC | CURLAUTH_DIGEST;

CURLM* new_multi() {
  // Never undone: other users of libcurl in this process count their own calls.
  static const CURLcode initialised = curl_global_init(CURL_GLOBAL_DEFAULT);
  return initialised == CURLE_OK ? curl_multi_init() : nullptr;
}

int close_counted(void* /*context*/, curl_socket_t socket) {
  note_closing_socket(socket);
  return ::close(socket);
}

// Empty unless it has a certificate: libcurl would refuse every server, also those that the system trusts.
std::string environment_authority() {
  const char* const path = std::getenv("SSL_CERT_FILE");
  if (std::error_code ignored; path == nullptr || !std::filesystem::is_regular_file(path, ignored)) return {};
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);)
    if (line.find("CERTIFICATE-----") != std::string::npos) return path;
  return {};
}

}  // namespace

Authorities default_authorities() {
  const auto existing = [](const char* path) -> std::string {
    std::error_code error;
    return path != nullptr && !std::filesystem::is_empty(path, error) && !error ? path : "";
  };
  static const curl_version_info_data* const library = curl_version_info(CURLVERSION_NOW);
  const std::string chosen = environment_authority();
  return {chosen.empty() ? existing(library->cainfo) : chosen, existing(library->capath)};
}

struct Client::Connections {
  std::unique_ptr<CURLM, CURLMcode (*)(CURLM*)> multi{new_multi(), curl_multi_cleanup};
};

struct Client::Transfer {
  explicit Transfer(CURLM* connections) : multi(connections) {}
  ~Transfer() { curl_multi_remove_handle(multi, easy.get()); }
  Transfer(const Transfer&) = delete;
  Transfer& operator=(const Transfer&) = delete;

  template <typename T>
  void set(CURLoption option, T value) {
    if (const CURLcode code = curl_easy_setopt(easy.get(), option, value); code != CURLE_OK) result = code;
  }

  template <typename T = long>
  T get(CURLINFO what) const {
    T value = 0;
    curl_easy_getinfo(easy.get(), what, &value);
    return value;
  }

  void add_header(const std::string& line) {
    curl_slist* const longer = curl_slist_append(headers.get(), line.c_str());
    if (longer == nullptr) result = CURLE_OUT_OF_MEMORY;
    if (!headers) headers.reset(longer);
  }

  void set_pem(CURLoption file_option, CURLoption data_option, const FileOrData& pem) {
    if (!pem.file.empty()) set(file_option, pem.file.c_str());
    // The library only reads it.
    curl_blob blob{.data = const_cast<char*>(pem.data.data()), .len = pem.data.size(), .flags = CURL_BLOB_COPY};
    if (!pem.data.empty()) set(data_option, &blob);
  }

  void set_trust(const Settings& settings) {
    set(CURLOPT_SSLVERSION, long{CURL_SSLVERSION_TLSv1_2});
    if (!settings.authority.empty()) {
      set(CURLOPT_CAINFO, static_cast<const char*>(nullptr));
      set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
      // A rotated authority applies to the next connection.
      set(CURLOPT_CA_CACHE_TIMEOUT, 0L);
    } else if (const std::string file = environment_authority(); !file.empty()) {
      set(CURLOPT_CAINFO, file.c_str());
    }
    set_pem(CURLOPT_CAINFO, CURLOPT_CAINFO_BLOB, settings.authority);
    set_pem(CURLOPT_SSLCERT, CURLOPT_SSLCERT_BLOB, settings.certificate);
    set_pem(CURLOPT_SSLKEY, CURLOPT_SSLKEY_BLOB, settings.key);
  }

  void set_camera() {
    set(CURLOPT_PATH_AS_IS, 1L);
    set(CURLOPT_REDIR_PROTOCOLS_STR, "http,https");
    set(CURLOPT_FOLLOWLOCATION, 1L);
    set(CURLOPT_MAXREDIRS, kCameraRedirectsMax);
    set(CURLOPT_COOKIEFILE, "");  // in memory, for a redirect that sets a session
    set(CURLOPT_HTTPAUTH, kLoginMethods);
    set(CURLOPT_SSL_VERIFYPEER, 0L);
    set(CURLOPT_SSL_VERIFYHOST, 0L);
    // Old cameras have nothing newer than TLS 1.0. FFmpeg accepts that for their video, and OpenSSL only when asked to.
    const char* const tls = curl_version_info(CURLVERSION_NOW)->ssl_version;
    if (tls == nullptr || !std::string_view(tls).starts_with("OpenSSL")) return;
    set(CURLOPT_SSLVERSION, long{CURL_SSLVERSION_TLSv1_0});
    set(CURLOPT_SSL_CIPHER_LIST, "DEFAULT:@SECLEVEL=0");
  }

  void set_server_check(const Settings& settings, const Request& request) {
    accepts_server = settings.accepts_server;
    origin = parse_url(request.url);
    set(CURLOPT_CERTINFO, 1L);
    // Only a full handshake shows the certificates.
    set(CURLOPT_FORBID_REUSE, 1L);
    set(CURLOPT_SSL_SESSIONID_CACHE, 0L);
    set(CURLOPT_PREREQFUNCTION, on_connected);
    set(CURLOPT_PREREQDATA, static_cast<void*>(this));
  }

  bool is_server_accepted() const {
    const char* const url = get<char*>(CURLINFO_EFFECTIVE_URL);
    if (const auto reached = parse_url(url == nullptr ? "" : url); reached && origin && !reached->has_origin_of(*origin))
      return true;
    constexpr std::string_view kField = "Cert:";
    std::vector<std::string> chain;
    const curl_certinfo* const info = get<curl_certinfo*>(CURLINFO_CERTINFO);
    for (int i = 0; info != nullptr && i < info->num_of_certs; ++i)
      for (const curl_slist* field = info->certinfo[i]; field != nullptr; field = field->next)
        if (const std::string_view text = field->data; text.starts_with(kField)) chain.emplace_back(text.substr(kField.size()));
    return accepts_server(chain);
  }

  static int on_connected(void* transfer, char* /*remote*/, char* /*local*/, int /*remote_port*/, int /*local_port*/) {
    bool is_accepted = false;
    guarded("checking a server", [&] { is_accepted = static_cast<Transfer*>(transfer)->is_server_accepted(); });
    return is_accepted ? CURL_PREREQFUNC_OK : CURL_PREREQFUNC_ABORT;
  }

  void set_request(const Request& request) {
    set(CURLOPT_URL, request.url.c_str());
    if (request.method != "GET") set(CURLOPT_CUSTOMREQUEST, request.method.c_str());
    if (!request.body.empty()) {
      set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
      set(CURLOPT_POSTFIELDS, request.body.data());
    }
    add_header("Expect:");  // no wait for "100 Continue"
    for (const std::string& line : request.headers) add_header(line);
    if (!request.token.empty()) add_header("Authorization: Bearer " + request.token);
    set(CURLOPT_HTTPHEADER, headers.get());
    if (!request.user.empty()) set(CURLOPT_USERNAME, request.user.c_str());
    if (!request.password.empty()) set(CURLOPT_PASSWORD, request.password.c_str());
    set(CURLOPT_CONNECTTIMEOUT_MS, static_cast<long>(request.connect_timeout.count()));
    set(CURLOPT_TIMEOUT_MS, static_cast<long>(request.timeout.count()));
    set(CURLOPT_LOW_SPEED_LIMIT, request.stall_timeout.count() > 0 ? 1L : 0L);
    set(CURLOPT_LOW_SPEED_TIME, static_cast<long>(request.stall_timeout.count()));
  }

  static std::size_t on_body(char* bytes, std::size_t size, std::size_t count, void* transfer) {
    auto& self = *static_cast<Transfer*>(transfer);
    self.is_paused = self.body.size() >= kUnreadBytesMax;
    if (self.is_paused) return CURL_WRITEFUNC_PAUSE;
    // No exception may pass through libcurl.
    return guarded("reading an HTTP response", [&] { self.body.append(bytes, size * count); }) ? size * count : 0;
  }

  void advance() {
    if (std::exchange(is_paused, false)) curl_easy_pause(easy.get(), CURLPAUSE_CONT);
    int count = 0;
    if (curl_multi_perform(multi, &count) != CURLM_OK) result = CURLE_FAILED_INIT;
    if (const CURLMsg* done = curl_multi_info_read(multi, &count); done != nullptr) result = done->data.result;
  }

  CURLM* const multi;
  std::unique_ptr<curl_slist, void (*)(curl_slist*)> headers{nullptr, curl_slist_free_all};
  std::array<char, CURL_ERROR_SIZE> detail{};
  std::string body;
  bool is_paused = false;
  std::optional<CURLcode> result;
  std::function<bool(const std::vector<std::string>&)> accepts_server;
  std::optional<Url> origin;
  const std::unique_ptr<CURL, void (*)(CURL*)> easy{curl_easy_init(), curl_easy_cleanup};  // last: it refers to the others
};

Client::Client(Settings settings) : settings_(std::move(settings)), connections_(std::make_unique<Connections>()) {}
Client::~Client() = default;

void Client::start(const Request& request) {
  // An HTTP/2 connection outlives a transfer that has timed out on it, and the next would wait for it too.
  const bool has_failed = transfer_ && transfer_->result != CURLE_OK;
  transfer_.reset();
  if (has_failed) *connections_ = Connections();
  transfer_ = std::make_unique<Transfer>(connections_->multi.get());
  Transfer& transfer = *transfer_;
  transfer.set(CURLOPT_USERAGENT, settings_.user_agent.c_str());
  transfer.set(CURLOPT_PROTOCOLS_STR, "http,https");
  // Streams need a connection that ends with them. The others offer HTTP/2 too, because some servers accept nothing else.
  if (settings_.is_camera || settings_.probes_connection) transfer.set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
  transfer.set(CURLOPT_NOSIGNAL, 1L);
  transfer.set(CURLOPT_CLOSESOCKETFUNCTION, close_counted);
  transfer.set(CURLOPT_BUFFERSIZE, kReceiveBytes);
  transfer.set(CURLOPT_ERRORBUFFER, transfer.detail.data());
  transfer.set(CURLOPT_WRITEFUNCTION, Transfer::on_body);
  transfer.set(CURLOPT_WRITEDATA, static_cast<void*>(&transfer));
  transfer.set(CURLOPT_TCP_KEEPALIVE, settings_.probes_connection ? 1L : 0L);
  transfer.set(CURLOPT_TCP_KEEPIDLE, kProbeIdleSeconds);
  transfer.set(CURLOPT_TCP_KEEPINTVL, kProbeIntervalSeconds);
  // A proxy cannot reach this machine's loopback, and must not see its credentials.
  if (!settings_.uses_proxy || parse_url(request.url).value_or(Url()).is_loopback()) transfer.set(CURLOPT_PROXY, "");
  if (settings_.is_camera)
    transfer.set_camera();
  else
    transfer.set_trust(settings_);
  if (settings_.accepts_server) transfer.set_server_check(settings_, request);
  transfer.set_request(request);
  if (!transfer.result && curl_multi_add_handle(transfer.multi, transfer.easy.get()) != CURLM_OK)
    transfer.result = CURLE_FAILED_INIT;
}

std::string Client::read(std::chrono::milliseconds wait, const CancelToken& cancel) {
  Transfer& transfer = *transfer_;
  if (!transfer.result) transfer.advance();
  if (!transfer.result && transfer.body.empty()) {
    const auto wake = cancel.watch([&] { curl_multi_wakeup(transfer.multi); });
    curl_multi_poll(transfer.multi, nullptr, 0, static_cast<int>(wait.count()), nullptr);
    transfer.advance();
  }
  return std::exchange(transfer.body, {});
}

Status Client::read_all(const Receiver& receive, const CancelToken& cancel) {
  while (!is_done()) {
    if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    if (const std::string bytes = read(std::chrono::seconds(1), cancel); !bytes.empty()) TIDELINE_CHECK_OK(receive(bytes));
  }
  return {};
}

void Client::abandon() {
  curl_multi_remove_handle(transfer_->multi, transfer_->easy.get());
  if (!transfer_->result) transfer_->result = CURLE_ABORTED_BY_CALLBACK;
}

bool Client::is_done() const { return transfer_->result && transfer_->body.empty(); }

Failure Client::failure() const {
  switch (transfer_->result.value_or(CURLE_OK)) {
    case CURLE_OK: return Failure::kNone;
    case CURLE_COULDNT_RESOLVE_HOST: return Failure::kUnknownHost;
    case CURLE_COULDNT_CONNECT: return Failure::kCannotConnect;
    case CURLE_SSL_CONNECT_ERROR: return Failure::kHandshake;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE: return Failure::kCertificate;
    case CURLE_OPERATION_TIMEDOUT: return Failure::kTimeout;
    case CURLE_GOT_NOTHING: return Failure::kClosed;
    case CURLE_UNSUPPORTED_PROTOCOL: return Failure::kNotHttp;
    case CURLE_TOO_MANY_REDIRECTS: return Failure::kRedirectLoop;
    default: return Failure::kOther;
  }
}

std::string Client::reason() const {
  if (const long tunnel = transfer_->get(CURLINFO_HTTP_CONNECTCODE); tunnel >= 300)
    return fmt::format("the proxy replied with HTTP status {}; check https_proxy and no_proxy", tunnel);
  return curl_easy_strerror(transfer_->result.value_or(CURLE_OK));
}

std::string Client::detail() const { return transfer_->detail.front() != '\0' ? transfer_->detail.data() : reason(); }
int Client::system_error() const { return static_cast<int>(transfer_->get(CURLINFO_OS_ERRNO)); }
bool Client::was_sent() const { return transfer_->get(CURLINFO_REQUEST_SIZE) > 0; }
int Client::status() const { return static_cast<int>(transfer_->get(CURLINFO_RESPONSE_CODE)); }

// libcurl also counts a request that it repeats with a login.
bool Client::was_redirected() const {
  curl_header* found = nullptr;
  for (int request = 0; request < transfer_->get(CURLINFO_REDIRECT_COUNT); ++request)
    if (curl_easy_header(transfer_->easy.get(), "Location", 0, CURLH_HEADER, request, &found) == CURLHE_OK) return true;
  return false;
}

std::string Client::header(const char* name) const {
  curl_header* found = nullptr;
  return curl_easy_header(transfer_->easy.get(), name, 0, CURLH_HEADER, -1, &found) == CURLHE_OK ? found->value : "";
}

std::chrono::seconds Client::retry_after() const {
  const std::chrono::seconds asked(transfer_->get<curl_off_t>(CURLINFO_RETRY_AFTER));
  if (asked.count() > 0) return std::min(asked, kRetryAfterMax);
  return rate_limit_delay(status() == 429 ? header("RateLimit") : "");
}

bool Client::wants_other_login() const {
  const auto offered = static_cast<unsigned long>(transfer_->get(CURLINFO_HTTPAUTH_AVAIL));
  return offered != 0 && (offered & kLoginMethods) == 0;
}

}  // namespace tideline::http_client
