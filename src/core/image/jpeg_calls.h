// Calls of libjpeg, whose errors are long jumps, as a Status. Internal to image/. Not thread-safe.
//
//   JpegCalls calls;
//   jpeg_compress_struct encoder{.err = &calls};
//   TIDELINE_CHECK_OK(calls.run([&] { jpeg_create_compress(&encoder); }));
#pragma once

#include <array>
#include <csetjmp>
#include <cstdio>
#include <string>

// jerror.h numbers its codes by the configuration that jpeglib.h includes.
#include <jpeglib.h>
//
#include <jerror.h>

#include "core/base/result.h"

namespace tideline::image {

class JpegCalls : public jpeg_error_mgr {
 public:
  JpegCalls() : jpeg_error_mgr() {
    jpeg_std_error(this);
    error_exit = [](j_common_ptr codec) {
      auto* const calls = static_cast<JpegCalls*>(codec->err);
      calls->format_message(codec, calls->reason_.data());
      std::longjmp(calls->return_point_, 1);
    };
    output_message = [](j_common_ptr) {};
  }

  // kCorrupt with the library's text; msg_code has its code. REQUIRES: neither `calls` nor a callback holds an object with a
  // destructor while it is in the library.
  template <typename Calls>
  Status run(const Calls& calls) {
    if (setjmp(return_point_) != 0) return Error{ErrorCode::kCorrupt, reason_.data()};
    calls();
    return {};
  }

 private:
  std::jmp_buf return_point_{};
  std::array<char, JMSG_LENGTH_MAX> reason_{};
};

}  // namespace tideline::image
