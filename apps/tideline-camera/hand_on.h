// HandOn: a stream's frames as they are, for somebody who decodes them elsewhere. Not thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "ffmpeg.h"
#include "runtime/camera/video_piece.h"

namespace tideline::camera {

class HandOn {
 public:
  // `decoder`: opened for the stream. Nothing when its pictures have to be made here: another codec, or frames that are shown in
  // another order than they are sent in, unless `may_reorder`.
  static std::optional<HandOn> make(const AVStream& stream, const AVCodecContext& decoder, bool may_reorder);

  // The packet as a piece. Nothing when it does not even say the size of its pictures.
  std::optional<std::string> piece_of(const AVPacket& packet);
  // The number of the next piece.
  std::uint64_t next() const { return next_; }

 private:
  struct FreeParser {
    void operator()(AVCodecParserContext* parser) const { av_parser_close(parser); }
  };
  HandOn(VideoPiece::Codec codec, std::string setup);
  void read_size(const AVPacket& packet);

  VideoPiece::Codec codec_;
  std::string setup_;
  Owned<AVCodecContext> context_;  // of the parser
  std::unique_ptr<AVCodecParserContext, FreeParser> parser_;
  std::uint64_t next_;
  std::uint32_t width_ = 0;
  std::uint32_t height_ = 0;
};

}  // namespace tideline::camera
