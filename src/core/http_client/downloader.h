// Downloader: GET requests that follow redirects, are retried for a time, and resume where they broke. It uses the proxy of the
// environment. Not thread-safe.
//
// A token goes only to the scheme, host and port of the request, and not even there once a redirect has left them. No error
// contains the token or a path, which is often signed.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "core/http_client/client.h"

namespace tideline::http_client {

inline constexpr std::chrono::seconds kDownloadStallTimeout{30};

struct Download {
  std::string url;
  std::string token = {};
  std::chrono::seconds stall_timeout = kDownloadStallTimeout;
  std::uint64_t offset = 0;  // bytes that the receiver has already
  std::uint64_t size = 0;    // of the whole; 0: unknown
  bool retries = true;
  // For content that may differ between attempts: each calls this, and starts from the first byte.
  std::function<void()> restart = nullptr;
};

class Downloader {
 public:
  // `ca_file`: see Settings::authority.
  Downloader(const std::string& ca_file, CancelToken cancel)
      : client_({.authority = {.file = ca_file}, .uses_proxy = true}), cancel_(std::move(cancel)) {}

  // The error of `receive`; kDisconnected where a later retry may help; kUnauthenticated, kPermissionDenied and kNotFound for
  // those statuses; kCorrupt; kCancelled.
  Status get(Download download, const Receiver& receive);
  // Of the last response. REQUIRES: get() has succeeded.
  std::string header(const char* name) const { return client_.header(name); }

 private:
  Status attempt(Download& download, const Receiver& receive);

  Client client_;
  const CancelToken cancel_;
  bool has_received_ = false;
};

}  // namespace tideline::http_client
