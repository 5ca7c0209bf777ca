// InferenceService: the HTTP handler of `tideline serve`. It routes the Open Inference Protocol to the models of a repository,
// and serves /metrics and /openapi.json. Thread-safe.
//
//   InferenceService service(std::move(repository), options);
//   TIDELINE_TRY(auto server, http::Server::open(settings, [&](const http::Request& request) { return service.handle(request);
//   })); TIDELINE_CHECK_OK(service.load(control));
#pragma once

#include <atomic>
#include <deque>
#include <string_view>

#include "control/serve/served_model.h"
#include "net/http/host_guard.h"
#include "net/kserve/route.h"
#include "net/trust/credentials.h"

namespace tideline::serve {

// How web pages may reach the server: see http::has_known_host().
struct KnownHosts {
  std::string own_name = {};
  http::PublicUrl proxy = {};
  http::Security security = {};
};

class InferenceService {
 public:
  // `credentials`: those of --trust, for the metrics; may be null.
  InferenceService(Repository repository, ServeOptions options, KnownHosts hosts = {},
                   std::shared_ptr<trust::Credentials> credentials = nullptr);

  // Loads the models one by one; each takes requests as soon as it is loaded. A model that fails is logged and reported as not
  // ready. The first error if all fail; kCancelled.
  Status load(const Control& control);
  http::Response handle(const http::Request& request);

  // The server's health probes, which reveal nothing and so need no credentials.
  static bool is_public(std::string_view path);

 private:
  http::Response handle_model(const kserve::Route& route, const http::Request& request);
  http::Response readiness() const;
  http::Response repository_index(const http::Request& request) const;
  http::Response model_list() const;
  // Empty `name` or `version`: all.
  http::Response statistics(const std::string& name, const std::string& version) const;
  http::Response scrape();

  const ServeOptions options_;
  const KnownHosts hosts_;
  const std::shared_ptr<trust::Credentials> credentials_;
  std::deque<ServedModel> models_;  // by name, then by version
  std::atomic<bool> has_loaded_ = false;
};

}  // namespace tideline::serve
