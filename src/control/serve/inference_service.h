// InferenceService: the HTTP handler of `tideline serve`. It routes the Open Inference Protocol to the models of a repository,
// and serves /metrics and /openapi.json. Thread-safe.
//
//   InferenceService service(repository, options);   // handle() may be called from now on
//   TIDELINE_CHECK_OK(service.reconcile(repository, control));
#pragma once

#include <atomic>
#include <memory>
#include <string_view>
#include <vector>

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
  InferenceService(const Repository& repository, ServeOptions options, KnownHosts hosts = {},
                   std::shared_ptr<trust::Credentials> credentials = nullptr);

  // Before the first reconcile(): ServedModel::start_on_source() for each model. Returns whether all of them take requests.
  bool start_on_source(const Repository& repository, const Control& control);
  // Loads what is new, has changed or has failed, one model after the other; each takes requests as soon as it is loaded. Call it
  // about once a second, from one thread. The first call returns an error if every model fails and none waits for a node.
  // kCancelled.
  Status reconcile(const Repository& repository, const Control& control);
  // As http::ServerSettings::screen. The versions of a model have one share.
  http::Screening screen(const http::Request& head) const;
  http::Response handle(const http::Request& request);

  // The server's health probes, which reveal nothing and so need no credentials.
  static bool is_public(std::string_view path);

 private:
  using Models = std::vector<std::shared_ptr<ServedModel>>;  // by name, then by version
  Models models() const;
  // Adds it if it is new.
  std::shared_ptr<ServedModel> model_of(const RepositoryEntry& entry);
  void remove_others(const Models& wanted);
  // The version that the route asks for; null: there is none.
  std::shared_ptr<ServedModel> model_for(const kserve::Route& route) const;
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
  mutable Mutex mutex_;
  Models models_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<std::string> notes_;  // that reconcile() has logged
  std::atomic<bool> has_started_ = false, has_loaded_ = false;
};

}  // namespace tideline::serve
