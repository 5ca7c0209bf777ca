// Client: HTTP requests, one at a time, whose response bodies are read piece by piece. It keeps its connections for later
// requests, and shares nothing with other clients. Not thread-safe.
//
//   client.start({.url = url});
//   while (!client.is_done()) use(client.read(100ms));
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"

namespace tideline::http_client {

// Given as a file or as its content; both empty: there is none. Files are read when they are used, because they are rotated.
struct FileOrData {
  std::string file = {};
  std::string data = {};
  bool empty() const { return file.empty() && data.empty(); }
};

// What differs between services.
struct Settings {
  std::string user_agent = "tideline";
  FileOrData authority = {};    // PEM: the only certificates that are trusted; empty: the system's and SSL_CERT_FILE
  FileOrData certificate = {};  // PEM, as the key
  FileOrData key = {};
  bool uses_proxy = false;         // that of the environment, except for loopback
  bool probes_connection = false;  // TCP keep-alive, for responses that are silent for minutes
  // Accepts any certificate and TLS 1.0, answers Basic and Digest challenges, follows redirects, and sends paths as written.
  bool is_camera = false;
  // Of a camera: called before each request to the origin of Request::url, with the server's certificates as PEM, its own first.
  // Only that origin gets the password. False ends the transfer before anything is sent.
  std::function<bool(const std::vector<std::string>& chain)> accepts_server = {};
};

// Timeouts of 0: none.
struct Request {
  std::string method = "GET";
  std::string url;
  std::vector<std::string> headers = {};  // "Name: value"
  std::string_view body = {};             // must outlive the transfer
  std::string token = {};                 // Bearer
  std::string user = {};
  std::string password = {};
  std::chrono::milliseconds connect_timeout{0};
  std::chrono::seconds stall_timeout{0};  // without progress
  std::chrono::milliseconds timeout{0};   // for everything
};

enum class Failure : std::uint8_t {
  kNone,
  kUnknownHost,
  kCannotConnect,
  kHandshake,
  kCertificate,
  kTimeout,
  kClosed,  // without a response
  kNotHttp,
  kRedirectLoop,
  kOther
};

// Takes the bytes of a body in order; an error ends the transfer.
using Receiver = std::function<Status(std::string_view bytes)>;

class Client {
 public:
  explicit Client(Settings settings);
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  // Abandons the previous request. REQUIRED before the other calls.
  void start(const Request& request);
  // The next bytes of the body; empty if none came within `wait`, or before `cancel`.
  std::string read(std::chrono::milliseconds wait, const CancelToken& cancel = CancelToken::none());
  // Reads until is_done(). The error of `receive`, or kCancelled; see failure() for the rest.
  Status read_all(const Receiver& receive, const CancelToken& cancel);
  // Closes the connection of a transfer that has not ended.
  void abandon();
  // The transfer has ended, and read() has returned all of the body.
  bool is_done() const;

  Failure failure() const;
  std::string reason() const;  // of the failure; never contains the URL
  std::string detail() const;  // the same with particulars, which may
  int system_error() const;    // errno of a failed connection; 0: unknown
  bool was_sent() const;

  // Of the latest response:
  int status() const;  // 0: none yet
  bool is_success() const { return status() / 100 == 2; }
  std::string header(const char* name) const;
  // From Retry-After, or from the RateLimit of a 429; at most kRetryAfterMax.
  std::chrono::seconds retry_after() const;
  bool was_redirected() const;
  // Whether its challenge offers neither Basic nor Digest.
  bool wants_other_login() const;

 private:
  struct Connections;
  struct Transfer;

  const Settings settings_;
  const std::unique_ptr<Connections> connections_;
  std::unique_ptr<Transfer> transfer_;
};

}  // namespace tideline::http_client
