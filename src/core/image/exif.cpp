// The metadata that matters, read by libexif: the orientation of an image, and the further images in its file.
#include <algorithm>
#include <cstdlib>
#include <memory>
#include <string>
#include <string_view>

#include <libexif/exif-data.h>

#include "core/base/check.h"
#include "core/image/formats.h"
#include "core/image/image.h"
#include "core/image/jpeg_header.h"

namespace tideline {
namespace {

// libexif copies every value, and thousands of them may each claim the whole block. It skips what it cannot allocate, which
// includes thumbnails and most maker notes. This leaves 128 entries for a directory, and 64 images for an index.
constexpr ExifLong kExifAllocationMax = 1024;
// CIPA DC-007, 5.2.3.3: for each image 16 bytes, of which the second four are its size.
constexpr auto kMpEntryTag = static_cast<ExifTag>(0xb002);
constexpr std::size_t kMpEntryBytes = 16, kMpSizeAt = 4;

// The first directory of a TIFF structure. What is unreadable is absent.
class TiffDirectory {
 public:
  explicit TiffDirectory(std::string_view tiff) : data_(nullptr, exif_data_unref) {
    if (tiff.empty()) return;
    const std::string block = std::string("Exif\0\0", 6).append(tiff);
    ExifMem* const memory = exif_mem_new(
        [](ExifLong size) { return size > kExifAllocationMax ? nullptr : std::calloc(size, 1); },
        [](void* old, ExifLong size) { return size > kExifAllocationMax ? nullptr : std::realloc(old, size); }, std::free);
    data_.reset(exif_data_new_mem(memory));
    exif_mem_unref(memory);
    if (!data_) return;
    exif_data_unset_option(data_.get(), EXIF_DATA_OPTION_FOLLOW_SPECIFICATION);
    exif_data_unset_option(data_.get(), EXIF_DATA_OPTION_IGNORE_UNKNOWN_TAGS);
    exif_data_load_data(data_.get(), reinterpret_cast<const unsigned char*>(block.data()), static_cast<unsigned>(block.size()));
  }

  // Null, or an entry with at least one value.
  const ExifEntry* find(ExifTag tag) const {
    const ExifEntry* const entry = data_ ? exif_content_get_entry(data_->ifd[EXIF_IFD_0], tag) : nullptr;
    return entry != nullptr && entry->data != nullptr && entry->size > 0 ? entry : nullptr;
  }
  ExifByteOrder order() const { return exif_data_get_byte_order(data_.get()); }

 private:
  std::unique_ptr<ExifData, void (*)(ExifData*)> data_;
};

int orientation_in(std::string_view tiff) {
  const TiffDirectory directory(tiff);
  const ExifEntry* const entry = directory.find(EXIF_TAG_ORIENTATION);
  ExifLong value = 0;
  if (entry != nullptr && entry->format == EXIF_FORMAT_SHORT) value = exif_get_short(entry->data, directory.order());
  if (entry != nullptr && entry->format == EXIF_FORMAT_LONG) value = exif_get_long(entry->data, directory.order());
  // Some phones write 0 for "undefined". Viewers show such an image as it is stored.
  return value >= 1 && value <= 8 ? static_cast<int>(value) : 1;
}

}  // namespace

int exif_orientation(std::span<const std::byte> file) {
  if (image_format(file) == ImageFormat::kPng) return orientation_in(image::png_exif(image::as_text(file)));
  const auto header = read_jpeg_header(image::as_text(file));
  return header ? orientation_in(header->exif) : 1;
}

std::vector<std::size_t> further_image_sizes(const JpegHeader& header) {
  const TiffDirectory directory(header.mpf);
  const ExifEntry* const index = directory.find(kMpEntryTag);
  std::vector<std::size_t> sizes;
  for (std::size_t at = kMpEntryBytes; index != nullptr && at + kMpEntryBytes <= index->size; at += kMpEntryBytes)
    sizes.push_back(exif_get_long(index->data + at + kMpSizeAt, directory.order()));
  return sizes;
}

Image orient_image(Image image, int orientation) {
  TIDELINE_CHECK(orientation >= 1 && orientation <= 8);
  if (orientation == 1) return image;
  const std::uint32_t w = image.width;
  const std::uint32_t h = image.height;
  const bool turned = orientation >= 5;
  Image made{turned ? h : w, turned ? w : h, image.channels, Buffer(image.pixels.size())};
  const auto* const from = image.view().pixels;
  auto* to = reinterpret_cast<std::uint8_t*>(made.pixels.data());
  for (std::uint32_t y = 0; y < made.height; ++y)
    for (std::uint32_t x = 0; x < made.width; ++x) {
      // Exchanged first, mirrored then.
      std::uint32_t sx = turned ? y : x;
      std::uint32_t sy = turned ? x : y;
      if (orientation == 2 || orientation == 3 || orientation == 7 || orientation == 8) sx = w - 1 - sx;
      if (orientation == 3 || orientation == 4 || orientation == 6 || orientation == 7) sy = h - 1 - sy;
      const std::uint8_t* const pixel = from + (std::size_t{sy} * w + sx) * image.channels;
      // With a constant size the copy is not a library call.
      to = image.channels == 3 ? std::copy_n(pixel, 3, to) : std::copy_n(pixel, image.channels, to);
    }
  return made;
}

}  // namespace tideline
