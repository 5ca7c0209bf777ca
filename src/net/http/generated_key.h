// GeneratedKey: the API key of one purpose, in the folder `http` beside an own authority. Thread-safe, and any number of
// processes may share the files.
//
//   NAME.key      the key, as in a file of --api-key-file; it is read again when it changes
//   NAME.header   the first key as a header line, for `curl -H @FILE`; it is rewritten at first use if it differs
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "core/base/log.h"
#include "core/base/result.h"
#include "net/http/credential.h"

namespace tideline::http {

class Authenticator;

class GeneratedKey {
 public:
  // Touches no file. `trust_folder`: its error is that of create().
  GeneratedKey(Result<std::string> trust_folder, std::string name)
      : trust_folder_(std::move(trust_folder)), name_(std::move(name)) {}

  // Opens the files, and creates those that are missing.
  Status create();
  // At the first request that needs the key, this calls create() and logs the outcome.
  bool accepts(const Credential& credential);

  const std::string& name() const { return name_; }
  // REQUIRES: create() has succeeded.
  std::string key_file() const;
  std::string header_file() const;

 private:
  std::shared_ptr<Authenticator> opened();

  const Result<std::string> trust_folder_;
  const std::string name_;
  LogLimit failures_;
  std::mutex mutex_;
  std::shared_ptr<Authenticator> authenticator_;  // guarded by mutex_
};

}  // namespace tideline::http
