// The libraries of accelerators: where tools/setup puts them, how they are loaded at run time, and the error of a device that
// cannot be used. Thread-safe.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline {

// kUnsupported, with that cause and fix.
Error unusable_device(std::string_view reason, std::string_view fix);

// The path of `file` in the folder `family` ("openvino") of $TIDELINE_DEVICES; without that variable, of the installation's
// lib/tideline or the build tree's third_party/devices. unusable_device() if the file is missing.
Result<std::string> device_file(std::string_view family, std::string_view file);

// A library that stays loaded until the process ends: drivers start threads and register exit handlers.
class SharedLibrary {
 public:
  // `file`: a path, or a name for the system's search. The error's message is the dynamic loader's.
  static Result<SharedLibrary> open(const std::string& file);

  // Sets `function`; kUnsupported if the library has no such symbol.
  template <typename Function>
  Status bind(const char* name, Function*& function) const {
    TIDELINE_TRY(void* const address, find(name));
    function = reinterpret_cast<Function*>(address);
    return {};
  }

 private:
  explicit SharedLibrary(void* handle) : handle_(handle) {}
  Result<void*> find(const char* name) const;

  void* handle_;
};

// device_file(), loaded.
Result<SharedLibrary> open_device_library(std::string_view family, std::string_view file);

}  // namespace tideline
