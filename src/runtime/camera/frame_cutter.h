// FrameCutter: frames out of a stream of bytes: JPEG after JPEG and PNG after PNG, as `ffmpeg -f image2pipe` writes them, and
// .npy after .npy, in any order. Each says itself where it ends; between them there may be zeros and text, as cameras that fill
// their buffers and multipart streams have them, and behind a JPEG a short trailer of any bytes. It is the one scanner for Motion
// JPEG, snapshots, commands and standard input. One file is one frame: the further images that a JPEG lists, such as a gain map,
// are dropped.
//
// A frame is cut by its structure and not looked into: whether it is a picture its reader finds out, also of a JPEG that lacks
// its end marker. Damage ends nothing: the cutter says so and goes on at the next start of a frame, so that what is wrong in one
// place costs that frame and at most its neighbour. To keep the work linear, more than 16 overlapping false starts make it skip
// all bytes that they claim, which costs up to `frame_bytes_max` of the frames that follow. Not thread-safe.
//
//   cutter.add(bytes);
//   while (const auto cut = cutter.next()) if (cut->damage.empty()) use(cut->frame);
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline::camera {

class FrameCutter {
 public:
  // Larger frames are damage, and are found to be before they are kept.
  explicit FrameCutter(std::size_t frame_bytes_max) : frame_bytes_max_(frame_bytes_max) {}

  struct Cut {
    std::string frame;
    std::string damage;  // not empty: there is no frame, but something that is none, and this is wrong with it
    bool operator==(const Cut&) const = default;
  };
  // Takes at most some kilobytes at a time: what is added before next() is kept.
  void add(std::string_view bytes);
  // Nothing has come for a moment: a frame that is whole is not held back for what may come behind it.
  void pause() { is_quiet_ = true; }
  // Nothing more will come.
  void end() { is_quiet_ = is_over_ = true; }
  // The next frame, or the next damage; nothing while more bytes are needed. The same whatever the pieces were.
  std::optional<Cut> next();

 private:
  enum class Kind : std::uint8_t { kUnknown, kJpeg, kPng, kNpy };
  // Whether a frame begins there; nothing: only more bytes can tell.
  std::optional<Kind> kind_at(std::size_t at) const;
  // Drops what lies before the next frame. An error: something else lies there.
  Status find_start();
  // Where the frame ends, once that is known, and at_ as far as it has been read by then.
  Result<std::optional<std::size_t>> find_end();
  Result<std::optional<std::size_t>> end_of_jpeg();
  // Moves at_ over stray bytes between two segments of a JPEG. False: more bytes are needed.
  Result<bool> skip_stray_bytes();
  Result<std::optional<std::size_t>> end_of_png();
  Result<std::optional<std::size_t>> end_of_npy();
  // Where before `end` another frame begins, if one does: this one has lost bytes.
  std::optional<std::size_t> next_start(std::size_t end);
  // Whether that picture stands in the head of another, which was damaged; nothing: only more bytes can tell.
  std::optional<bool> is_thumbnail(std::size_t end) const;
  // Whether the last frame lists that JPEG as a part of its file.
  bool is_further_image(std::size_t end);
  void drop(std::size_t bytes);
  // The frame is none. What lies in it is looked through for others.
  void give_up();
  std::optional<Cut> say(const Error& error);

  std::string_view left() const { return std::string_view(bytes_).substr(begin_); }
  std::uint8_t byte(std::size_t i) const { return static_cast<std::uint8_t>(bytes_[begin_ + i]); }
  bool has(std::size_t end) const { return begin_ + end <= bytes_.size(); }

  const std::size_t frame_bytes_max_;
  std::string bytes_;
  std::size_t begin_ = 0;  // of what has not been cut; all other places count from here
  bool is_quiet_ = false;
  bool is_over_ = false;
  // Of the frame that begins there:
  Kind kind_ = Kind::kUnknown;
  std::size_t at_ = 0;
  std::size_t unbroken_ = 0;  // no other frame begins before this
  bool in_scan_ = false;      // of a JPEG: among the coded pixels
  // Of the stream:
  bool is_doubted_ = false;   // what comes next was found behind damage
  bool is_said_ = false;      // ... and that has been said
  std::size_t head_end_ = 0;  // so far the head of the last damaged JPEG was right
  std::size_t text_ = 0;      // bytes since the last frame that are padding
  std::size_t trailer_ = 0;   // so many other bytes may still follow the last frame
  std::size_t tried_ = 0;     // so far frames that were none have been read
  int tries_ = 0;             // how many of them
  // A file of another format may begin here: behind a frame, or behind the headers of a part.
  bool is_at_line_start_ = true;
  std::string other_format_;  // mistaken_for() of what has come since the last frame
  // The sizes of the images that the last frame lists, and that have not come yet.
  std::vector<std::size_t> further_images_;
};

}  // namespace tideline::camera
