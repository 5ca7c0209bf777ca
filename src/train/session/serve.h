// Some workers of one run, each with a listener and a thread of its own, over data that are read once.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/base/address.h"
#include "core/base/cancel.h"
#include "core/base/result.h"
#include "net/access/node_access.h"

namespace tideline::trust {
class Credentials;
}

namespace tideline::train {

struct ServeRequest {
  std::string data;  // all that these workers read (docs/formats/job.md)
  std::string root;  // the folder that the data are in; empty: anywhere
  std::string listen = "127.0.0.1";
  std::size_t first = 0;
  std::size_t count = 1;
  std::vector<std::string> places;  // of each (train/hire/paced.h), where a site is emulated
  bool is_silent = false;           // says nothing of pictures that were left out
  NodeAccess access = {.node = "node"};
  // The only certificate name that may coordinate these workers. Required with a trust folder; otherwise the account's caller.
  std::string coordinator = {};
};

struct ServeControl {
  std::function<void(std::size_t worker, const Address&)> on_listening;  // it can be called
  std::function<void(const std::string&)> note;                          // on any thread
  CancelToken cancel;
};

// kPermissionDenied unless workers can listen with that certificate.
Status check_worker_credentials(trust::Credentials& credentials);

// Until their coordinator is done.
Status serve_workers(const ServeRequest& request, const ServeControl& control);

}  // namespace tideline::train
