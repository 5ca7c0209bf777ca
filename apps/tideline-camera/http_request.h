// HttpRequest: one GET by libcurl, whose body is read piece by piece. It answers Basic and Digest (MD5, SHA-256) challenges with
// the credentials in the URL, follows redirects to http and https only, uses no proxy, and does not verify certificates, since
// cameras sign their own. It has no timeout: the caller stops reading. Not thread-safe.
//
//   HttpRequest request(url);
//   while (!request.is_done()) use(request.read(100ms));
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include <curl/curl.h>

namespace tideline::camera {

class HttpRequest {
 public:
  explicit HttpRequest(const std::string& url);
  ~HttpRequest();
  HttpRequest(const HttpRequest&) = delete;
  HttpRequest& operator=(const HttpRequest&) = delete;

  // The next bytes of the final response's body; empty if none came within `wait`.
  std::string read(std::chrono::milliseconds wait);
  // The transfer has ended, and read() has returned all of the body.
  bool is_done() const { return result_ && body_.empty(); }
  // REQUIRES: is_done().
  CURLcode result() const { return result_.value_or(CURLE_OK); }

  // Of the latest response:
  int status() const;        // 0: none yet
  std::string type() const;  // Content-Type in lower case
  std::chrono::seconds retry_after() const;
  bool was_redirected() const;
  // Whether its challenge offers a method that is not supported, and no other.
  bool wants_other_login() const;
  // errno of a failed connection; 0: unknown.
  int system_error() const;

 private:
  struct Free {
    void operator()(CURL* easy) const { curl_easy_cleanup(easy); }
    void operator()(curl_slist* list) const { curl_slist_free_all(list); }
  };
  struct FreeMulti {
    void operator()(CURLM* multi) const { curl_multi_cleanup(multi); }
  };
  static std::size_t on_body(char* bytes, std::size_t size, std::size_t count, void* request);
  void transfer();
  long number(CURLINFO what) const;

  std::unique_ptr<curl_slist, Free> headers_;
  std::unique_ptr<CURLM, FreeMulti> multi_;
  std::unique_ptr<CURL, Free> easy_;
  std::string body_;
  bool is_paused_ = false;
  std::optional<CURLcode> result_;
};

}  // namespace tideline::camera
